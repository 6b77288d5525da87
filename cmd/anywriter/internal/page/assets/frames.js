// Asks the server for its frames. A browser opens at most six connections to one server, for all its tabs
// together. A stream in each tab would leave none for a click, so every request is answered at once.

// silenceMillis exceeds the time for which the trial of a commit can hold up a frame.
const silenceMillis = 3000;
const longestPauseMillis = 1000;

// followFrames calls onFrame for each new frame, and onStale with the reason if none comes. A hidden tab asks for nothing.
export async function followFrames(token, onFrame, onStale) {
  let number = 0;
  let intervalMillis = 500;
  let watchdog;
  // A suspended command takes requests, and never answers them.
  const expectFrame = () => {
    clearTimeout(watchdog);
    watchdog = setTimeout(onStale, 2 * intervalMillis + silenceMillis, "The command has stopped sending, and may be suspended. This is the last state that it sent.");
  };
  const fail = (reason) => {
    clearTimeout(watchdog);
    number = 0;
    onStale(reason);
  };
  for (;;) {
    while (document.hidden) {
      clearTimeout(watchdog);
      await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
      if (number) expectFrame();
    }
    const { status, frame } = await ask(token, number);
    if (status === 403) return fail("The token is missing or wrong. Open the whole address that the command printed.");
    if (frame) {
      ({ number, interval_ms: intervalMillis } = frame);
      expectFrame();
      onFrame(frame);
    } else if (status !== 204) {
      fail("The command has ended or can't be reached. This is the last state that it sent.");
    }
    await new Promise((resolve) => setTimeout(resolve, status ? Math.min(intervalMillis / 2, longestPauseMillis) : longestPauseMillis));
  }
}

// ask returns the status of a request, which is 0 if it has failed, and the frame if there is a new one.
async function ask(token, after) {
  try {
    const response = await fetch(`frame?${new URLSearchParams({ token, after })}`);
    return { status: response.status, frame: response.status === 200 && await response.json() };
  } catch {
    return { status: 0 };
  }
}
