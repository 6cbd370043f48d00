-- Returns the cursor and the keys in hexadecimal: keys are bytes, and replies are read as text.
-- Usage: EVAL script 0 CURSOR
local found = redis.call('SCAN', ARGV[1], 'COUNT', 100)
for i, key in ipairs(found[2]) do found[2][i] = key:gsub('.', function(c) return string.format('%02x', c:byte()) end) end
return found
