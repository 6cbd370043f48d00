-- Written by Holdfast. Waits until one of two backends has a server, at most WAIT_MS, then ends the connection.
-- HAProxy closes a connection at once when a backend has no server. With this action, a client that connects during a switchover waits
-- instead, also before it has sent anything.

-- Longer than a promotion takes.
local WAIT_MS = 10000
-- How often a waiting connection checks for a server. One check takes 0.1 ms of CPU time.
local LOOK_EVERY_MS = 10

local function now_ms()
  local now = core.now()
  return now.sec * 1000 + now.usec / 1000
end

local function has_server(txn, backend)
  return tonumber(txn.f:nbsrv(backend)) > 0
end

core.register_action("wait_for_server", { "tcp-req" }, function(txn, first, second)
  local deadline = now_ms() + WAIT_MS
  while not (has_server(txn, first) or has_server(txn, second)) do
    if now_ms() > deadline then
      txn:done()
      return
    end
    core.msleep(LOOK_EVERY_MS)
  end
end, 2)
