-- Forwarding in HAProxy, with the sections that `quoratectl service forwarding --for haproxy` prints.

local directory = "/etc/quorate-forwarding"
local routes, nodes = dofile(directory .. "/routes.lua"), dofile(directory .. "/nodes.lua")
local access = nodes.load(directory)

local CHECK_PATH = "/.well-known/quorate-forwarding"
-- Lua's own sockets verify no certificate, so the questions go through this listener.
local RELAY = "abns@quorate-nodes-" .. os.getenv("HAPROXY_LOCALPEER")
-- A reload forgets the last answer. So long, the first visitors wait for a new one. In seconds.
local FIRST_ANSWER = 0.3

local known, known_text, valid_until = routes.parse(""), "", 0
local proxy = { spawn = core.register_task, warn = core.Warning }

function proxy.now()
    local now = core.now()
    return now.sec + now.usec / 1e6
end

function proxy.sleep(seconds)
    core.msleep(math.floor(seconds * 1000))
end

function proxy.is_stopping()
    return core.get_info().Stopping ~= 0
end

function proxy.connect(node)
    local socket = core.tcp()
    socket:settimeout(5)
    local is_connected, why = socket:connect(RELAY)
    local scheme = node.has_tls and "https" or "http"
    local header = string.format("Quorate-Node: %s,%d,%s\r\n", node.address, node.port, scheme)
    return is_connected and socket, is_connected and header or why
end

function proxy.can_connect(address, port)
    local socket = core.tcp()
    socket:settimeout(1)
    local is_connected = socket:connect((address:find(":", 1, true) and "ipv6@" or "ipv4@") .. address .. ":" .. port)
    socket:close()
    return is_connected
end

function proxy.publish(text, seconds)
    if text ~= known_text then
        known, known_text = routes.parse(text), text
    end
    valid_until = proxy.now() + seconds
end

local unreachable, suspect = nodes.watch_hops(proxy)
local started_at
nodes.follow(access, proxy)

local function fresh()
    started_at = started_at or proxy.now() - core.get_info().Uptime_sec
    while valid_until == 0 and proxy.now() < started_at + FIRST_ANSWER do
        core.msleep(5)
    end
    return proxy.now() < valid_until and known or nil
end

local function request_of(txn, region)
    local fetch = txn.f
    return {
        region = region,
        local_address = routes.unmapped(fetch:dst()),
        sender = routes.unmapped(fetch:src()),
        host = (fetch:req_fhdr("host") or ""):lower():gsub(":%d+$", ""):gsub("%.$", ""),
        method = txn.sf:method(),
        path = fetch:path(),
        mark = fetch:req_fhdr("quorate-here"),
        content_type = fetch:req_fhdr("content-type"),
    }
end

local function forward(txn, request, address)
    local has_tls = txn.f:ssl_fc() == 1 or txn.f:ssl_fc() == true
    local port = txn.f:dst_port()
    txn:set_var("txn.quorate_backend", "quorate_forward")
    txn:set_var("txn.quorate_to", address)
    txn:set_var("txn.quorate_port", has_tls and port or 443)
    txn:set_var("txn.quorate_name", request.host)
    txn:set_var("txn.quorate_scheme", has_tls and "https" or "http")
    txn:set_var("txn.quorate_origin", request.local_address .. "," .. port)
end

local function check(txn, request)
    request.service, request.wanted = txn.f:url_param("service"), txn.f:url_param("to")
    local state, address = routes.check(fresh(), request, unreachable)
    if address then
        return forward(txn, request, address)
    end
    txn:set_var("txn.quorate_backend", "quorate_check")
    txn:set_var("txn.quorate_state", state)
end

-- The argument is this server's region, or `-` if its address tells that.
core.register_action("quorate", { "http-req" }, function(txn, region)
    local request = request_of(txn, region)
    if request.path == CHECK_PATH then
        return check(txn, request)
    end
    local is_fresh = fresh()
    local service = routes.service_of(known, request.host)
    if not service then
        return
    end

    if request.mark == "forwarded" or request.mark == "local" then
        local visitor = txn.f:req_hdr_ip("x-forwarded-for", -1)
        if visitor and (routes.is_peer(service, request.sender) or request.sender == request.local_address) then
            txn:set_var("txn.quorate_visitor", visitor)
        end
    elseif is_fresh and not routes.must_stay(service, request) then
        local address = routes.destination(service, request, unreachable)
        if address then
            forward(txn, request, address)
        end
    end
end, 1)

core.register_action("quorate-hop-failed", { "http-req" }, function(txn)
    local address, port = txn.sf:req_fhdr("quorate-hop"):match("^(.-),(%d+),")
    if address then
        suspect(address, tonumber(port))
    end
end, 0)
