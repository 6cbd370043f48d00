-- Defines the function `hash(key, kind)`, whose result is the same on any two servers that hold the same value, whatever their versions. It covers
-- the expiry of fields, and a stream's last id, groups and pending entries, but not the expiry of the key.
--
-- - Sets and hashes have another order on each server, and versions print scores differently.
-- - Bytes 9 to 16 of a HyperLogLog cache its count. PFCOUNT writes them, also on a replica.

-- Reported instead of a hash while a field of the key is about to expire: each server hides expired fields by its own clock.
local FIELDS_EXPIRE, EXPIRES_SOON_MS = 'expiring', 60000
local function named(list) local fields = {} for i = 1, #list, 2 do fields[list[i]] = list[i + 1] end return fields end
local has_field_expiry = true
local function add_field_expiry(key, values)
  for first = 1, #values, 2000 do
    if not has_field_expiry then return true end
    local fields = {}
    for i = first, math.min(first + 1998, #values), 2 do fields[#fields + 1] = values[i] end
    local times = redis.pcall('HPEXPIRETIME', key, 'FIELDS', #fields, unpack(fields))
    has_field_expiry = not times.err
    for i, time in ipairs(times) do
      if time ~= -1 then
        if redis.call('HPTTL', key, 'FIELDS', 1, fields[i])[1] < EXPIRES_SOON_MS then return false end
        values[first + 2 * i - 1] = { values[first + 2 * i - 1], time }
      end
    end
  end
  return true
end
local function hash(key, kind)
  if kind == 'string' then
    local value = redis.call('GET', key)
    return redis.sha1hex(value:find('^HYLL[%z\1]%z%z%z') and value:sub(1, 8) .. value:sub(17) or value)
  end
  local read = ({ list = {'LRANGE', key, 0, -1}, set = {'SMEMBERS', key}, hash = {'HGETALL', key},
    zset = {'ZRANGE', key, 0, -1, 'WITHSCORES'}, stream = {'XRANGE', key, '-', '+'} })[kind]
  local values, hashes, width = redis.call(unpack(read)), {}, kind == 'hash' and 2 or 1
  if kind == 'hash' and (#values < 2 * redis.call('HLEN', key) or not add_field_expiry(key, values)) then return FIELDS_EXPIRE end
  if kind == 'zset' then for i = 2, #values, 2 do values[i] = tonumber(values[i]) or values[i] end end
  if kind == 'stream' then
    values[#values + 1] = named(redis.call('XINFO', 'STREAM', key))['last-generated-id']
    for _, group in ipairs(redis.call('XINFO', 'GROUPS', key)) do
      local fields = named(group)
      values[#values + 1] = { fields.name, fields['last-delivered-id'], redis.call('XPENDING', key, fields.name) }
    end
  end
  for i = 1, #values, width do hashes[#hashes + 1] = redis.sha1hex(cmsgpack.pack(unpack(values, i, i + width - 1))) end
  if kind == 'set' or kind == 'hash' then table.sort(hashes) end
  return redis.sha1hex(table.concat(hashes))
end
