<?php
// Prints the port of the replica that Predis reads from, and the value of the key k.
require 'Predis/Autoloader.php';
Predis\Autoloader::register();

$client = new Predis\Client(["tcp://127.0.0.1:$argv[1]?timeout=10"], ['replication' => 'sentinel', 'service' => 'mymaster']);
$value = $client->get('k');
echo $client->getConnection()->getCurrent()->getParameters()->port, " $value\n";
