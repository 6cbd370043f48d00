#!/usr/bin/env node
// The command of the installed package. Written in old syntax, so that a Node.js that is too old gets as far as the message.
'use strict';

var fs = require('fs');
var path = require('path');
var url = require('url');

var root = path.dirname(path.dirname(module.filename));
var main = path.join(root, 'dist', 'services', 'cli', 'dist', 'main.js');

function fail(sentence) {
  process.stderr.write('holdfast: ' + sentence + '\n');
  process.exit(1);
}

if (parseInt(process.versions.node, 10) < 26) {
  fail('Node.js ' + process.versions.node + ' is too old: install version 26 or later from https://nodejs.org/en/download.');
}

if (fs.existsSync(path.join(root, 'holdfast'))) {
  // `npm link`, or `npm install --global .`, points at a checkout, whose script builds what has changed.
  var result = require('child_process').spawnSync(path.join(root, 'holdfast'), process.argv.slice(2), { stdio: 'inherit' });
  if (result.error) fail('The checkout in ' + root + ' cannot be run (' + result.error.message + '): install the archive that `npm pack` creates there.');
  process.exit(result.status === null ? 1 : result.status);
}

if (!fs.existsSync(main)) fail('The package in ' + root + ' was not built: install it again without --ignore-scripts, or from an archive.');

// The equivalent of --disable-warning=ExperimentalWarning, without a second process.
var printers = process.listeners('warning');
process.removeAllListeners('warning');
process.on('warning', function (warning) {
  if (warning.name === 'ExperimentalWarning') return;
  printers.forEach(function (print) {
    print(warning);
  });
});

require('./import.cjs')(url.pathToFileURL(main).href);
