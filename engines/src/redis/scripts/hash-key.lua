-- Returns `TYPE HASH EXPIRY`, `none` or SKIPPED. A replica hides expired keys by its own clock, so a key that expires soon is skipped.
-- Usage: EVAL script 1 KEY HAS_EXACT_EXPIRY SKIPPED. Unless HAS_EXACT_EXPIRY is `true`, EXPIRY only tells whether the key expires.
dofile './key-hash.lua';
-- Hashing a key blocks the server.
local KEY_BYTES_MAX = 4 * 1024 * 1024
local key, has_exact_expiry, SKIPPED = KEYS[1], ARGV[1] == 'true', ARGV[2]
local kind, ttl = redis.call('TYPE', key).ok, redis.call('PTTL', key)
if kind == 'none' then return kind end
local is_known = ({ string = 1, list = 1, set = 1, hash = 1, zset = 1, stream = 1 })[kind]
if not is_known or (ttl >= 0 and ttl < EXPIRES_SOON_MS) or redis.call('MEMORY', 'USAGE', key) > KEY_BYTES_MAX then return SKIPPED end
local value = hash(key, kind)
if value == FIELDS_EXPIRE then return SKIPPED end
return string.format('%s %s %.0f', kind, value, has_exact_expiry and redis.call('PEXPIRETIME', key) or math.min(ttl, 0))
