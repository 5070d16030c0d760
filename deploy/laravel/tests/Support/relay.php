<?php

// A relay to a server, which can fail.   php relay.php PORT TARGET-PORT MODE-FILE
//
// MODE-FILE names the mode at each moment: open, refuse, hang, or `slow MS`, which delays each answer.
// The relay writes the mode to MODE-FILE.applied when it is in effect.

declare(strict_types=1);

[, $port, $target, $modeFile] = $argv;
$listener = null;
/** @var array<int, resource> $streams by their id */
$streams = [];
/** @var array<int, int> $peers the id of the stream at the other end */
$peers = [];
/** @var array<int, true> $servers the ids of the streams to the server */
$servers = [];
$applied = null;

while (true) {
    $wanted = trim(file_get_contents($modeFile));
    [$mode, $delay] = explode(' ', $wanted) + [1 => '0'];
    if ($mode === 'refuse') {
        // PHP closes what no variable holds any longer.
        $listener = null;
        $ready = $streams = $peers = $servers = [];
    } else {
        $listener ??= stream_socket_server("tcp://127.0.0.1:$port") ?: exit(1);
    }
    if ($wanted !== $applied) {
        file_put_contents("$modeFile.applied", $wanted);
        $applied = $wanted;
    }
    if ($mode !== 'open' && $mode !== 'slow') {
        // It hangs: the kernel accepts connections, and their data stays unread.
        usleep(20_000);

        continue;
    }
    $ready = [$listener, ...$streams];
    $none = null;
    if (stream_select($ready, $none, $none, 0, 20_000) === 0) {
        continue;
    }
    foreach ($ready as $stream) {
        if ($stream === $listener) {
            $client = stream_socket_accept($listener);
            $server = stream_socket_client("tcp://127.0.0.1:$target");
            $streams += [(int) $client => $client, (int) $server => $server];
            $peers += [(int) $client => (int) $server, (int) $server => (int) $client];
            $servers[(int) $server] = true;

            continue;
        }
        $id = (int) $stream;
        $peer = $peers[$id] ?? null;
        if ($peer === null) {
            // Its other end was closed a moment ago.
            continue;
        }
        $data = (string) fread($stream, 65536);
        if ($data === '') {
            unset($streams[$id], $streams[$peer], $peers[$id], $peers[$peer], $servers[$id], $servers[$peer]);
        } else {
            usleep(isset($servers[$id]) ? (int) $delay * 1000 : 0);
            @fwrite($streams[$peer], $data);
        }
    }
    unset($stream, $client, $server);
}
