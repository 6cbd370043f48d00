-- Returns for each key `TYPE:LENGTH:EXPIRY HASH MILLISECONDS_LEFT`, or `later` for those that it has not read.
-- Usage: EVAL script COUNT KEY...
dofile '../../scripts/key-hash.lua';
-- A script blocks its server, so it stops when it has read so many bytes. Larger keys are compared by type, length and expiry.
local BYTES_MAX = 4 * 1024 * 1024
local lengths = { string = 'STRLEN', list = 'LLEN', set = 'SCARD', hash = 'HLEN', zset = 'ZCARD', stream = 'XLEN' }
local digests, room = {}, BYTES_MAX
for i, key in ipairs(KEYS) do
  local kind = room > 0 and redis.call('TYPE', key).ok or 'later'
  digests[i] = kind
  if kind ~= 'none' and kind ~= 'later' then
    local bytes = lengths[kind] and redis.call('MEMORY', 'USAGE', key) or math.huge
    if bytes <= BYTES_MAX then room = room - bytes end
    digests[i] = string.format('%s:%.0f:%.0f %s %.0f', kind, lengths[kind] and redis.call(lengths[kind], key) or 0, redis.call('PEXPIRETIME', key),
      bytes <= BYTES_MAX and hash(key, kind) or 'unread', redis.call('PTTL', key))
  end
end
return digests
