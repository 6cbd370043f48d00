-- Written by Holdfast. Logs in to a database server for a health check, asks it a question, and returns what it answers.
-- HAProxy's own checks send fixed bytes, which cannot answer a server's challenge. So they send the command ask-member to HAProxy itself.

local PASSWORD_FILE = "check-password"
local TLS_RELAY = "unix@start-tls.sock"
-- The answer for a server that is up, but does not let the check in.
local CANNOT_ASK = "holdfast-cannot-ask"
local CONNECT_SECONDS = 1
-- Longer than any check waits.
local ANSWER_SECONDS = 3
local MESSAGE_BYTES_MAX = 16384
-- Each round costs the proxy's only thread some microseconds.
local ITERATIONS_MAX = 16384

-- One a line. There are two during a rotation, which changes one server after the other.
local function read_passwords()
  local passwords = {}
  for line in io.lines(PASSWORD_FILE) do passwords[#passwords + 1] = line end
  return passwords
end

-- Both have the same length, a multiple of four.
local function xor(one, other)
  local words = {}
  for at = 1, #one, 4 do
    words[#words + 1] = string.pack("I4", string.unpack("I4", one, at) ~ string.unpack("I4", other, at))
  end
  return table.concat(words)
end

local function receive(socket, count)
  assert(count >= 0 and count <= MESSAGE_BYTES_MAX)
  local bytes = count == 0 and "" or socket:receive(count)
  assert(bytes and #bytes == count)
  return bytes
end

-- Returns what `talk` returns, or nil if the connection fails.
local function with_socket(connect, address, answer_seconds, talk)
  local socket = core.tcp()
  local is_done, answer = pcall(function()
    socket:settimeout(CONNECT_SECONDS)
    -- The address has the port.
    assert(socket[connect](socket, address, 0))
    socket:settimeout(answer_seconds)
    return talk(socket)
  end)
  socket:close()
  return is_done and answer or nil
end

-- PostgreSQL: SCRAM-SHA-256 (RFC 5802, and https://www.postgresql.org/docs/current/sasl-authentication.html).

local function hmac_with(c, key)
  if #key > 64 then key = c:sha2(key) end
  key = key .. string.rep("\0", 64 - #key)
  local inner, outer = xor(key, string.rep("\x36", 64)), xor(key, string.rep("\x5c", 64))
  return function(text) return c:sha2(outer .. c:sha2(inner .. text)) end
end

local client_keys, client_key_count = {}, 0

local function client_key(c, password, salt, iterations)
  local name = string.pack("s4s4I4", password, salt, iterations)
  if client_keys[name] then return client_keys[name] end
  local hmac = hmac_with(c, password)
  local round = hmac(salt .. "\0\0\0\1")
  local salted = round
  for _ = 2, iterations do
    round = hmac(round)
    salted = xor(salted, round)
  end
  local key = hmac_with(c, salted)("Client Key")
  if client_key_count >= 8 then client_keys, client_key_count = {}, 0 end
  client_keys[name], client_key_count = key, client_key_count + 1
  return key
end

local function message(kind, content)
  return kind .. string.pack(">I4", #content + 4) .. content
end

local function read_message(socket)
  local kind, length = string.unpack(">c1I4", receive(socket, 5))
  return kind, receive(socket, length - 4)
end

local AUTHENTICATION_SASL = "\0\0\0\10"

local function ask_postgresql(applet, address, check)
  local c = applet.c
  return with_socket("connect", address, ANSWER_SECONDS, function(socket)
    local settings = { "user", check.account, "database", check.database, "application_name", "holdfast endpoint", "", "" }
    socket:send(message("", "\0\3\0\0" .. table.concat(settings, "\0")))
    local kind, request = read_message(socket)
    if kind ~= "R" then return request end
    if request:sub(1, 4) ~= AUTHENTICATION_SASL then return CANNOT_ASK end
    local first = "n=,r=" .. applet.sf:uuid()
    socket:send(message("p", string.pack(">zs4", "SCRAM-SHA-256", "n,," .. first)))
    kind, request = read_message(socket)
    if kind ~= "R" then return request end
    local challenge = request:sub(5)
    local nonce, salt, iterations = challenge:match("^r=([^,]+),s=([^,]+),i=(%d+)")
    if tonumber(iterations) > ITERATIONS_MAX then return CANNOT_ASK end
    local key = client_key(c, check.password, c:b64dec(salt), tonumber(iterations))
    local last = "c=biws,r=" .. nonce
    local proof = xor(key, hmac_with(c, c:sha2(key))(first .. "," .. challenge .. "," .. last))
    socket:send(message("p", last .. ",p=" .. c:base64(proof)))
    kind, request = read_message(socket)
    if kind ~= "R" then
      check.is_refused = true
      return request
    end
    repeat
      kind, request = read_message(socket)
      if kind == "E" then return request end
    until kind == "Z"
    socket:send(message("Q", check.question .. "\0") .. message("X", ""))
    return socket:receive("*a")
  end)
end

-- MySQL and MariaDB (https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_connection_phase.html).

-- CLIENT_LONG_PASSWORD, CLIENT_PROTOCOL_41, CLIENT_TRANSACTIONS, CLIENT_SECURE_CONNECTION, CLIENT_PLUGIN_AUTH.
local CAPABILITIES = 0x1 | 0x200 | 0x2000 | 0x8000 | 0x80000
local CLIENT_SSL = 0x800
local UTF8MB4 = 45
local OK, ERROR, FAST_LOGIN, FULL_LOGIN = 0x00, 0xff, "\1\3", "\1\4"

local function packet(number, content)
  return string.pack("<I3B", #content, number) .. content
end

local function read_packet(socket)
  local head = receive(socket, 4)
  return receive(socket, (string.unpack("<I3", head))), head
end

local function login_head(capabilities)
  return string.pack("<I4I4B", capabilities, 1 << 24, UTF8MB4) .. string.rep("\0", 23)
end

local function login(capabilities, check, proof)
  return login_head(capabilities) .. string.pack("zs1z", check.account, proof, check.method)
end

local QUIT = packet(0, "\1")

local function proof_for(c, check, greeting)
  local method, password = check.method, check.password
  local _, _, _, start, rest_at = string.unpack("<BzI4c8", greeting)
  local nonce = start .. greeting:sub(rest_at + 19, rest_at + 30)
  if method == "mysql_native_password" then return xor(c:sha1(password), c:sha1(nonce .. c:sha1(c:sha1(password)))) end
  return xor(c:sha2(password), c:sha2(c:sha2(c:sha2(password)) .. nonce))
end

local function ask_by_challenge(applet, address, check)
  return with_socket("connect", address, ANSWER_SECONDS, function(socket)
    local reply, head = read_packet(socket)
    if reply:byte() == ERROR then return head .. reply end
    socket:send(packet(1, login(CAPABILITIES, check, proof_for(applet.c, check, reply))))
    reply, head = read_packet(socket)
    if reply == FAST_LOGIN then reply, head = read_packet(socket) end
    check.is_refused = reply:byte() ~= OK
    if check.is_refused then return reply == FULL_LOGIN and FULL_LOGIN or head .. reply end
    socket:send(packet(0, "\3" .. check.question) .. QUIT)
    return socket:receive("*a")
  end)
end

-- The server to which the relay leads.
local relayed

-- MySQL takes a proof only from an account that has logged in with its password since the server's start. That login needs TLS.
local function log_in_with_tls(address, check)
  local give_up_at = core.now().sec + ANSWER_SECONDS
  while relayed and core.now().sec < give_up_at do core.msleep(10) end
  relayed = address
  with_socket("connect_ssl", TLS_RELAY, 0.5, function(socket)
    socket:send(packet(2, login(CAPABILITIES | CLIENT_SSL, check, string.rep("?", 32))))
    if read_packet(socket) ~= FULL_LOGIN then return end
    socket:send(packet(4, check.password .. "\0"))
    if read_packet(socket):byte() == OK then socket:send(QUIT) end
  end)
  relayed = nil
end

local function ask_mysql(applet, address, check)
  local answer = ask_by_challenge(applet, address, check)
  if answer ~= FULL_LOGIN then return answer end
  log_in_with_tls(address, check)
  answer = ask_by_challenge(applet, address, check)
  return answer == FULL_LOGIN and CANNOT_ASK or answer
end

-- HAProxy begins TLS with a connection's first byte, and MySQL after one packet each way. The relay adds the one and drops the other.
core.register_action("request_tls", { "tcp-req" }, function(txn)
  if not relayed then return txn:done() end
  local host, port = relayed:match("^%[?(.-)%]?:(%d+)$")
  txn:set_var("txn.host", host)
  txn:set_var("txn.port", port)
  txn.req:set(packet(1, login_head(CAPABILITIES | CLIENT_SSL)) .. txn.req:dup())
end)

core.register_action("drop_greeting", { "tcp-res" }, function(txn)
  local bytes = txn.res:dup()
  txn.res:set(bytes:sub(5 + string.unpack("<I3", bytes)))
end)

local first_password = read_passwords()[1]
-- By address, the password that the server has admitted last.
local admitted = {}

-- After a refusal the file is read again and its other passwords are tried, so that a new one needs no restart and costs no answer.
local function ask_with_any_password(applet, address, check)
  local ask = check.method == "scram-sha-256" and ask_postgresql or ask_mysql
  local usual = admitted[address] or first_password
  check.password = usual
  local answer = ask(applet, address, check)
  if not check.is_refused then return answer end
  for _, password in ipairs(read_passwords()) do
    if password ~= usual and check.is_refused then
      check.password, check.is_refused = password, false
      answer = ask(applet, address, check)
    end
  end
  if not check.is_refused then admitted[address] = check.password end
  return answer
end

local USAGE = "ask-member <backend> <server> <method> <account> <database> <question in base64>"

core.register_cli({ "ask-member" }, USAGE, function(applet, _, backend, server, method, account, database, question)
  local check = { method = method, account = account, database = database, question = applet.c:b64dec(question) }
  applet:send(ask_with_any_password(applet, core.backends[backend].servers[server]:get_addr(), check) or "")
end)
