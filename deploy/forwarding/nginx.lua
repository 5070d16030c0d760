-- Forwarding in nginx. nginx.conf loads this, and what `quoratectl service forwarding --for nginx` prints calls it.
--
-- One worker follows the nodes. The others get its text through shared memory, which outlasts a reload.

return function(directory)
    local routes, nodes = dofile(directory .. "/routes.lua"), dofile(directory .. "/nodes.lua")
    local access = nodes.load(directory)
    local shared, var = ngx.shared.quorate, ngx.var
    local quorate = {}

    -- In seconds.
    local COPY_INTERVAL = 0.05
    local known, known_digest = routes.parse(""), nil

    local function as_host(address)
        return address:find(":", 1, true) and "[" .. address .. "]" or address
    end

    local function connect(address, port)
        local socket = ngx.socket.tcp()
        socket:settimeouts(1000, 1000, 4000)
        local is_connected, why = socket:connect(as_host(address), port)
        return is_connected and socket, why
    end

    -- The Laravel package reads there whom it may believe a visitor's address. Each line has the regions and addresses of a service.
    local function write_peers(text)
        local path = directory .. "/state/peers"
        local file, why = io.open(path .. ".new", "w")
        if not file then
            return ngx.log(ngx.ERR, "quorate: Laravel cannot learn the other regions: ", why)
        end
        for _, service in ipairs(routes.parse(text).services) do
            file:write(table.concat(service.places, " "), "\n")
        end
        if file:close() then
            os.rename(path .. ".new", path)
        end
    end

    local proxy = { sleep = ngx.sleep, now = ngx.now, is_stopping = ngx.worker.exiting }

    function proxy.spawn(task)
        ngx.timer.at(0, task)
    end

    function proxy.warn(text)
        ngx.log(ngx.ERR, text)
    end

    function proxy.connect(node)
        local socket, why = connect(node.address, node.port)
        if socket and node.has_tls then
            local is_secure
            is_secure, why = socket:sslhandshake(false, "node.quorate.internal", true)
            socket = is_secure and socket
        end
        return socket, socket and "" or why
    end

    function proxy.can_connect(address, port)
        local socket = connect(address, port)
        return socket and socket:close()
    end

    local published
    function proxy.publish(text, seconds)
        if text ~= published then
            published = text
            shared:set("text", text)
            shared:set("digest", ngx.md5(text))
            write_peers(text)
        end
        shared:set("is_fresh", true, seconds)
    end

    local unreachable, suspect = nodes.watch_hops(proxy)

    local function copy()
        local digest = shared:get("digest")
        if digest ~= known_digest then
            known, known_digest = routes.parse(shared:get("text") or ""), digest
        end
    end

    -- A worker that is shutting down has no timer any more, so this looks for news itself.
    local function fresh()
        copy()
        return shared:get("is_fresh") and known or nil
    end

    local function request_in(region)
        return {
            region = region,
            local_address = routes.unmapped(var.server_addr),
            host = var.host,
            site_name = var.server_name,
            method = var.request_method,
            path = var.uri,
            mark = var.http_quorate_here,
            content_type = var.content_type,
        }
    end

    -- The port that the visitor would use after a change of DNS.
    local function hop_port()
        return var.https == "on" and tonumber(var.server_port) or 443
    end

    local function hop_to(address)
        return address and as_host(address) .. ":" .. hop_port() or ""
    end

    local function hop_address()
        return var.quorate_to:match("^%[?(.-)%]?:%d+$")
    end

    function quorate.start()
        copy()
        ngx.timer.every(COPY_INTERVAL, copy)
        if ngx.worker.id() == 0 then
            nodes.follow(access, proxy)
        end
    end

    -- Where the request goes, as ADDRESS:PORT; empty if it stays. Every request runs the first two lines.
    function quorate.route(region)
        local leaving = known.leaving
        if not (leaving[var.server_addr] or region and leaving[region]) then
            return ""
        end
        -- After an internal redirect, the application may have run already.
        if ngx.req.is_internal() or not fresh() then
            return ""
        end
        local request = request_in(region)
        local service = routes.service_of(known, request.host, request.site_name)
        if not service or routes.must_stay(service, request) then
            return ""
        end
        return hop_to(routes.destination(service, request, unreachable))
    end

    function quorate.check(region)
        local request = request_in(region)
        request.sender, request.service, request.wanted = routes.unmapped(var.remote_addr), var.arg_service, var.arg_to
        local state, address = routes.check(fresh(), request, unreachable)
        var.quorate_to = hop_to(address)
        return state
    end

    -- The hop leaves from the address that the other region knows.
    function quorate.source()
        local own, other = routes.unmapped(var.server_addr), hop_address()
        local function kind(address)
            return address:find(":", 1, true) and (address == "::1" and "loopback6" or "6") or address:match("^127%.") or "4"
        end
        return kind(own) == kind(other) and own or ""
    end

    -- The address of this server itself, if nothing of the request was sent. Empty if the other region may have carried it out.
    function quorate.way_back()
        if tonumber(var.upstream_connect_time or "") then
            return ""
        end
        suspect(hop_address(), hop_port())
        return as_host(routes.unmapped(var.server_addr)) .. ":" .. var.server_port
    end

    return quorate
end
