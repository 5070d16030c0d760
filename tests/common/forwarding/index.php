<?php

declare(strict_types=1);

// The application of a region. It says what it has got.

$region = $_SERVER['REGION'];
$path = parse_url($_SERVER['REQUEST_URI'], PHP_URL_PATH);
header('Access-Control-Allow-Origin: *');
header('Cache-Control: no-store');

if ($path === '/stream') {
    // The second part comes only when the test has got the first.
    header('X-Accel-Buffering: no');
    echo "first from $region\n";
    flush();
    for ($waited = 0; $waited < 3000 && ! file_exists($_GET['until']); $waited++) {
        usleep(10000);
    }
    exit("second\n");
}
if ($path === '/order') {
    // It is carried out, and the web server that has got it dies before it can answer.
    file_put_contents($_GET['log'], "$region\n", FILE_APPEND);
    sleep(30);
}

setcookie('visited', $region);
header('Content-Type: application/json');
echo json_encode([
    'region' => $region,
    'uri' => $_SERVER['REQUEST_URI'],
    'sender' => $_SERVER['REMOTE_ADDR'],
    'headers' => array_change_key_case(getallheaders()),
    'body_bytes' => strlen((string) file_get_contents('php://input')),
]);
