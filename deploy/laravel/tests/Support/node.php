<?php

// A stand-in for the HTTP port of a node.   php node.php DIRECTORY [CERTIFICATE]
//
// It writes its port to DIRECTORY/port, answers as DIRECTORY/answer says, and appends each request to DIRECTORY/requests.

declare(strict_types=1);

$directory = $argv[1];
$context = stream_context_create(['ssl' => ['local_cert' => $argv[2] ?? '']]);
$server = stream_socket_server((isset($argv[2]) ? 'tls' : 'tcp').'://127.0.0.1:0', context: $context);
file_put_contents("$directory/port.new", explode(':', stream_socket_get_name($server, false))[1]);
rename("$directory/port.new", "$directory/port");

$hanging = [];
while (true) {
    $stream = @stream_socket_accept($server, 3600);
    $head = '';
    while ($stream && ($line = @fgets($stream)) && $line !== "\r\n") {
        $head .= $line;
    }
    if ($head === '') {
        continue;
    }
    $authorization = preg_match('/^authorization: (.*)\r$/mi', $head, $found) ? $found[1] : null;
    $named = preg_match('/^quorate-server: (.*)\r$/mi', $head, $found) ? ['server' => $found[1]] : [];
    file_put_contents("$directory/requests", json_encode(['path' => explode(' ', $head)[1], 'authorization' => $authorization] + $named)."\n", FILE_APPEND);

    $answer = json_decode(file_get_contents("$directory/answer"), true);
    if (isset($answer['hangs'])) {
        $hanging[] = $stream;

        continue;
    }
    if (isset($answer['token']) && $authorization !== "Bearer {$answer['token']}") {
        $answer = ['status' => 401, 'body' => ['why' => "$authorization is not the token", 'is_known' => false]];
    }
    usleep(($answer['delay_ms'] ?? 0) * 1000);
    $body = json_encode($answer['body']);
    $location = isset($answer['location']) ? "Location: {$answer['location']}\r\n" : '';
    @fwrite($stream, "HTTP/1.1 {$answer['status']} X\r\n{$location}Connection: close\r\nContent-Length: ".strlen($body)."\r\n\r\n$body");
    fclose($stream);
}
