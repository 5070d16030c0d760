-- Follows what the nodes say, in the background, for nginx and HAProxy alike. No visitor waits for it.
--
-- `proxy` has what differs between the two:
--   connect(node)             a socket to the node, and the headers that its requests need; or nil and the reason
--   can_connect(address, port)
--   spawn(task), sleep(seconds), now(), is_stopping(), warn(text)
--   publish(text, seconds)    makes this answer valid for so long

local nodes = {}

-- A node answers at once when something changes, and else after 2 s. In seconds.
local VALID_FOR = 5
local FIRST_PAUSE, LATER_PAUSE = 0.1, 1

local function read(directory, name)
    local file = assert(io.open(directory .. "/" .. name))
    local text = file:read("*a")
    file:close()
    return text
end

-- Neither proxy has a resolver by default.
local function address_of(host)
    if host:match("^[%d.]+$") or host:find(":", 1, true) then
        return host
    end
    local lookup = assert(io.popen("getent ahosts '" .. host .. "'"))
    local address = lookup:read("*a"):match("^%S+")
    lookup:close()
    return address
end

-- Reads the files of `quoratectl cluster apply`, while the proxy is still root.
function nodes.load(directory)
    local access = {
        token = read(directory, "token"):match("%S*"),
        name = read(directory, "name"):match("%S*"),
        nodes = {},
    }
    for url in read(directory, "nodes"):gmatch("%S+") do
        local scheme, host, port = url:match("^(https?)://%[?([%w_.:-]-)%]?:(%d+)/?$")
        assert(scheme, directory .. "/nodes: `" .. url .. "` is not https://HOST:PORT")
        local node = { url = url, address = address_of(host), port = tonumber(port), has_tls = scheme == "https" }
        access.nodes[#access.nodes + 1] = node
    end
    return access
end

-- Returns the status, the headers and the body; or nil and the reason.
local function exchange(socket, request)
    local _, why = socket:send(request)
    local status_line
    if not why then
        status_line, why = socket:receive("*l")
    end
    local headers, line = {}, status_line
    while line and line ~= "" do
        line, why = socket:receive("*l")
        local name, value = (line or ""):match("^([^:]+):%s*(.-)%s*$")
        headers[(name or ""):lower()] = value
    end
    if not line then
        return nil, why or "the connection broke"
    end

    local length, body = tonumber(headers["content-length"]) or 0, ""
    local status = tonumber(status_line:match("^%S+ (%d+)"))
    if length > 0 and status ~= 304 then
        body, why = socket:receive(length)
    end
    if not body or status ~= 304 and #body < length then
        return nil, why or "the answer ends early"
    end
    return status, headers, body
end

-- Asks one node until its connection breaks or it cannot tell. Returns why, and whether it has answered at all.
local function listen(access, node, proxy, take)
    if not node.address then
        return "its name did not resolve at the last reload"
    end
    local socket, own_headers = proxy.connect(node)
    if not socket then
        return own_headers
    end
    local last, why = {}, nil
    while not why and not proxy.is_stopping() do
        local status, headers, body = exchange(socket, table.concat({
            "GET /v1/forwarding HTTP/1.1",
            "Host: localhost",
            "Authorization: Bearer " .. access.token,
            "Quorate-Server: " .. access.name,
            "If-None-Match: " .. (last.tag or '""'),
            own_headers .. "\r\n",
        }, "\r\n"))
        if status == 200 or status == 304 and last.tag then
            last = { tag = headers.etag, index = tonumber(headers["quorate-index"]) or 0, text = status == 200 and body or last.text }
            take(last)
        else
            why = status and "status " .. status .. " " .. body:gsub("%s+", " "):sub(1, 200) or headers
        end
    end
    socket:close()
    return why, last.tag ~= nil
end

-- Asks all nodes at once, and believes the one that has the most of the log. So a node that dies or is cut off delays nothing.
function nodes.follow(access, proxy)
    local latest, valid_until = {}, 0
    local function take(answer)
        if proxy.now() >= valid_until or answer.index >= latest.index then
            latest = answer
        end
        if answer.tag == latest.tag then
            valid_until = proxy.now() + VALID_FOR
            proxy.publish(latest.text, VALID_FOR)
        end
    end

    for _, node in ipairs(access.nodes) do
        proxy.spawn(function()
            local has_warned = false
            while not proxy.is_stopping() do
                -- A node ends each connection after a minute, which is no news.
                local why, has_answered = listen(access, node, proxy, take)
                if not has_answered and not has_warned and why then
                    proxy.warn("quorate: " .. node.url .. " does not say where visitors belong: " .. why)
                end
                has_warned = not has_answered
                proxy.sleep(has_answered and FIRST_PAUSE or LATER_PAUSE)
            end
        end)
    end
end

-- Returns the addresses that this server cannot reach, and a function to call when a hop has failed.
--
-- A failed hop alone proves nothing: a visitor can cause one, with a name that the other region has no certificate for.
function nodes.watch_hops(proxy)
    local unreachable, suspects = {}, {}
    local ATTEMPTS = 60
    return unreachable, function(address, port)
        if suspects[address] then
            return
        end
        suspects[address] = true
        proxy.spawn(function()
            for _ = 1, ATTEMPTS do
                if proxy.is_stopping() or proxy.can_connect(address, port) then
                    break
                end
                unreachable[address] = true
                proxy.sleep(LATER_PAUSE)
            end
            unreachable[address], suspects[address] = nil, nil
        end)
    end
end

return nodes
