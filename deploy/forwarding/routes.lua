-- Where the visitors of each name belong: the answer of the nodes' route /v1/forwarding, for nginx and HAProxy alike.

local routes = {}

local function words_of(line)
    local words = {}
    for word in line:gmatch("%S+") do
        words[#words + 1] = word
    end
    return words
end

local function is_ipv6(address)
    return address:find(":", 1, true) ~= nil
end

-- A socket for both families shows an IPv4 address in the form of IPv6.
local MAPPED = "::ffff:"

function routes.unmapped(address)
    return address:match("^" .. MAPPED .. "([%d.]+)$") or address
end

-- `leaving` has each region and address that forwards the visitors of any service. Most requests need no more than that.
function routes.parse(text)
    local known = { services = {}, by_name = {}, by_alias = {}, leaving = {} }
    local service
    for key, rest in text:gmatch("(%S+)([^\n]*)") do
        if key == "service" then
            service = { health = {}, leaves = {}, places = {}, to = {} }
            known.services[#known.services + 1] = service
        end
        for _, word in ipairs(words_of(rest)) do
            if key == "service" then
                service.name = word
            elseif key == "aliases" then
                known.by_alias[word] = known.by_alias[word] or service
            elseif key == "names" then
                known.by_name[word] = known.by_name[word] or service
            elseif key == "health" then
                service.health[word] = true
            elseif key == "to" then
                service.to[#service.to + 1] = word
            elseif key == "stay" or key == "leave" then
                service.places[#service.places + 1] = word
                service.leaves[word] = key == "leave"
            end
            if key == "leave" then
                known.leaving[word], known.leaving[MAPPED .. word] = true, true
            end
        end
    end
    return known
end

-- A name without a record of its own is most likely a CNAME: the `www` of a name, or another name of the same site.
function routes.service_of(known, host, site_name)
    local by_name = known.by_name
    local parent = host:match("^[^.]+%.(.+)$")
    while parent and not by_name["*." .. parent] do
        parent = parent:match("^[^.]+%.(.+)$")
    end
    return by_name[host]
        or known.by_alias[host]
        or parent and by_name["*." .. parent]
        or by_name[host:match("^www%.(.+)$") or "www." .. host]
        or by_name[site_name or ""]
        or known.by_alias[site_name or ""]
end

-- Whether this server forwards the service's visitors; nil if the service has neither its address nor its region.
function routes.leaves(service, request)
    local by_address = service.leaves[request.local_address]
    if by_address ~= nil then
        return by_address
    end
    return service.leaves[request.region or ""]
end

-- Only such a sender may name the address of a visitor.
function routes.is_peer(service, sender)
    return service.leaves[sender] ~= nil
end

-- One of the addresses that this server can reach, in the visitor's family if possible. nil: the visitor stays.
function routes.destination(service, request, unreachable)
    if not routes.leaves(service, request) then
        return nil
    end
    local alike, others = {}, {}
    for _, address in ipairs(service.to) do
        if not unreachable[address] then
            local list = is_ipv6(address) == is_ipv6(request.local_address) and alike or others
            list[#list + 1] = address
        end
    end
    local choice = #alike > 0 and alike or others
    return choice[math.random(math.max(#choice, 1))]
end

-- A forwarded health check would make a dead region look alive. gRPC needs HTTP/2, which the hop does not speak.
function routes.must_stay(service, request)
    local is_health_check = service.health[request.path] and (request.method == "GET" or request.method == "HEAD")
    return request.mark ~= nil or is_health_check or (request.content_type or ""):match("^application/grpc%f[%z+;]") ~= nil
end

-- The answer to a node that asks /.well-known/quorate-forwarding: a word for the state, or an address to pass the question to.
-- `known` is nil without a fresh answer. The node names the `service` that it means, and a drill the address that is `wanted`.
function routes.check(known, request, unreachable)
    if request.mark == "local" then
        return "unreachable"
    elseif not known then
        return "no-answer"
    end
    local service = routes.service_of(known, request.host, request.site_name)
    if not service or (request.service or service.name) ~= service.name then
        return "unknown-name"
    elseif request.mark == "forwarded" then
        return routes.is_peer(service, request.sender) and "peer" or "stranger"
    elseif routes.leaves(service, request) == nil then
        return "unknown-address"
    end
    local wanted = request.wanted
    if wanted and wanted:match("[.:]") and routes.is_peer(service, wanted) then
        return "here", wanted
    end
    return "here", routes.destination(service, request, unreachable)
end

return routes
