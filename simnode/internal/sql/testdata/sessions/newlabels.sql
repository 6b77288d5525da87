-- No function returns a label that isn't committed.
create type mood as enum ('sad', 'fine')

alter type mood add value 'glad'; select enum_range(null::mood)

alter type mood add value 'glad'; select enum_last(null::mood)

alter type mood add value 'glad'; select enum_range('fine'::mood, null)

alter type mood add value 'glad'; select enum_first(null::mood), enum_range(null, 'fine'::mood)

alter type mood add value 'grim' before 'sad'; select enum_first(null::mood)

select enum_range(null::mood)
