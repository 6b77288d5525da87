# Calls the routes of api.js for the resources in the arguments.
set -e
sid=$(curl -fsS -d name=ann "$SERVICE_URL/login")
echo "$sid" >"$BIN/sid"
for resource; do
  curl -fsS -b "sid=$sid" -d title=old "$SERVICE_URL/$resource"
  curl -fsS -b "sid=$sid" -d 'title=<i>new</i>' -X PUT "$SERVICE_URL/$resource/1"
  curl -fsS -b "sid=$sid" -X DELETE "$SERVICE_URL/$resource/1"
done
