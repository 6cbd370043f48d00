-- Written by Holdfast. Keeps the connections of one client address on one server.
-- HAProxy runs one action at a time, so connections that arrive together get the same server.
local FRESH, STALE = "read_only", "read_stale"
-- Ids follow the order of the servers in the backend FRESH.
local PRIMARY = 1
local turn = 0

local function slot_of(id)
  return id == PRIMARY and "primary" or "replica" .. (id - PRIMARY)
end

local function server_of(backend, id)
  return core.backends[backend].servers[slot_of(id)]
end

-- HAProxy gives truth values as numbers or as booleans, by version.
local function is_true(value)
  return value == true or value == 1
end

local function is_up(txn, backend, id)
  return server_of(backend, id) ~= nil and is_true(txn.f:srv_is_up(backend .. "/" .. slot_of(id)))
end

local function sessions_of(txn, backend, id)
  return tonumber(txn.f:srv_conn(backend .. "/" .. slot_of(id)))
end

-- A server with weight 0 counts as draining, too.
local function usable_replicas(txn, backend)
  local ids, id = {}, PRIMARY + 1
  while server_of(backend, id) ~= nil do
    if is_up(txn, backend, id) and not is_true(server_of(backend, id):is_draining()) then ids[#ids + 1] = id end
    id = id + 1
  end
  return ids
end

local function least_used(txn, backend, ids)
  local best
  turn = turn + 1
  for step = 1, #ids do
    local id = ids[(turn + step) % #ids + 1]
    if best == nil or sessions_of(txn, backend, id) < sessions_of(txn, backend, best) then best = id end
  end
  return best
end

local function choose(txn, backend, is_strict)
  local former = tonumber(txn.f:sc0_get_gpt0()) or 0
  local has_others = (tonumber(txn.f:sc0_conn_cur()) or 0) > 1
  local is_known = former > 0 and (has_others or is_strict)
  local was_lost = is_known and not is_up(txn, backend, former)
  if is_known and not was_lost then
    local server = server_of(backend, former)
    if former == PRIMARY then
      if sessions_of(txn, backend, former) > 0 then return former end
    elseif not is_true(server:is_draining()) or (is_strict and has_others and server:get_weight() > 0) then
      return former
    end
  end
  local ids = usable_replicas(txn, backend)
  if #ids == 0 then return PRIMARY end
  -- The address's other connections may be on their way to the first server: see "balance first".
  if was_lost and has_others then return ids[1] end
  return least_used(txn, backend, ids)
end

core.register_action("choose_reader", { "tcp-req" }, function(txn, mode)
  local is_stale = tonumber(txn.f:nbsrv(FRESH)) == 0 and core.backends[STALE] ~= nil
  local id = choose(txn, is_stale and STALE or FRESH, mode == "strict")
  txn:set_var("txn.reader_id", id)
  txn:set_var("txn.reader", slot_of(id))
end, 1)

-- Closes the connections that went to a fallback, once a better server is back. A pool would otherwise stay there for good.
local function leave_fallbacks()
  local fresh = core.backends[FRESH]:get_stats()
  if fresh.act > 0 then server_of(FRESH, PRIMARY):shut_sess() end
  if core.backends[STALE] == nil or fresh.act + fresh.bck == 0 or core.backends[STALE]:get_stats().scur == 0 then return end
  local id = PRIMARY + 1
  while server_of(STALE, id) ~= nil do
    local server = server_of(FRESH, id)
    if server:get_weight() == 0 or server:get_stats().status:find("^DOWN") then server_of(STALE, id):shut_sess() end
    id = id + 1
  end
end

core.register_task(function()
  while true do
    core.msleep(1000)
    leave_fallbacks()
  end
end)
