#!/usr/bin/python3
"""Stands in for the program `clickhouse` in tests. Never for users.

SQL, storage, logins, grants, backups and the client side of TLS are those of the makers' library, which is `clickhouse local`.
It cannot accept TLS or reload its configuration. So this script ends TLS in front of it, and restarts it for a reload while requests wait.
"""
import base64
import contextlib
import ctypes
import fcntl
import glob
import http.client
import http.server
import os
import select
import signal
import socket
import socketserver
import ssl
import subprocess
import sys
import threading
import time
import xml.etree.ElementTree as xml
from concurrent.futures import ThreadPoolExecutor

SELF = os.path.realpath(__file__)
FOLDER = os.path.dirname(SELF)
HTTP_PORT, NATIVE_PORT = 18123, 19000
SERVE = 'SYSTEM START LISTEN TCP; SYSTEM START LISTEN HTTP; SELECT sleep(1) FROM system.numbers SETTINGS max_block_size = 1 FORMAT Null'
# The library collects none of these.
NO_METRICS = 'CREATE TABLE IF NOT EXISTS system.asynchronous_metrics (metric String, value Float64) ENGINE = Null; '
PR_SET_PDEATHSIG = 1


def run_library(arguments):
    library = ctypes.CDLL(f'{FOLDER}/../library/libchdb.so')
    library.chdb_query_cmdline.restype = library.chdb_result_buffer.restype = ctypes.c_void_p
    library.chdb_result_error.restype = ctypes.c_char_p
    argv = [text.encode() for text in ['clickhouse', *arguments]]
    result = ctypes.c_void_p(library.chdb_query_cmdline(len(argv), (ctypes.c_char_p * len(argv))(*argv)))
    error = library.chdb_result_error(result)
    if error:
        os.write(2, error + b'\n')
    else:
        os.write(1, ctypes.string_at(library.chdb_result_buffer(result), library.chdb_result_length(result)))
    os._exit(1 if error else 0)


@contextlib.contextmanager
def locked(door, room, kind):
    """Whoever waits for the room holds the door, so readers cannot starve a writer."""
    first, second = os.open(door, os.O_RDONLY), os.open(room, os.O_RDONLY)
    try:
        fcntl.flock(first, fcntl.LOCK_EX)
        fcntl.flock(second, kind)
        fcntl.flock(first, fcntl.LOCK_UN)
        yield
    finally:
        os.close(first)
        os.close(second)


class Library:
    def __init__(self, path):
        self.path, self.etc = path, os.path.dirname(path)
        self.config = xml.parse(path).getroot()
        self.host = self.config.findtext('listen_host')
        self.own = f'{self.etc}/stand-in'
        self.process = self.loaded = None
        # The process dies with the thread that started it.
        self.starter = ThreadPoolExecutor(1)
        os.makedirs(self.own, exist_ok=True)
        # As on a server. Otherwise this database is in memory, and users and functions cannot be backed up.
        os.makedirs(self.config.findtext('path') + 'metadata', exist_ok=True)
        with open(self.config.findtext('path') + 'metadata/system.sql', 'w') as file:
            file.write("ATTACH DATABASE _ UUID '11111111-1111-4111-8111-111111111111' ENGINE = Atomic")
        with contextlib.suppress(FileExistsError):
            os.symlink('../config.d', f'{self.own}/config.d')

    def files(self):
        return [open(path).read() for path in sorted(glob.glob(f'{self.etc}/*.xml') + glob.glob(f'{self.etc}/config.d/*.xml'))]

    def translate(self):
        config = xml.parse(self.path)
        root = config.getroot()
        if root.find('keeper_server') is not None:
            sys.exit('The library has no Keeper.')
        users = xml.parse(root.findtext('user_directories/users_xml/path'))
        # The library logs in as `default`. Clients reach it from the node's address, and so cannot.
        own = '<default><password/><networks><ip>127.0.0.1</ip><ip>::1</ip></networks><profile>holdfast</profile></default>'
        users.find('users').append(xml.fromstring(own))
        users.write(f'{self.own}/users.xml')
        root.remove(root.find('allow_no_password'))
        for name, value in {'http_port': HTTP_PORT, 'tcp_port': NATIVE_PORT, 'users_config': f'{self.own}/users.xml'}.items():
            xml.SubElement(root, name).text = str(value)
        config.write(f'{self.own}/config.xml')

    def connect(self, port):
        return socket.create_connection((self.host, port), source_address=(self.host, 0))

    def start(self):
        self.loaded = self.files()
        self.translate()
        argv = [SELF, 'library', f'--config-file={self.own}/config.xml', '--log-level=information', '--query', NO_METRICS + SERVE]
        self.process = self.starter.submit(subprocess.Popen, argv, stdin=subprocess.DEVNULL).result()
        while self.process.poll() is None:
            with contextlib.suppress(ConnectionRefusedError), self.connect(HTTP_PORT):
                return
            time.sleep(0.05)
        os._exit(1)

    def stop(self):
        self.process.kill()
        self.process.wait()

    def lock(self, kind):
        return locked(self.etc, self.own, kind)

    def reload(self):
        if self.files() != self.loaded:
            # Clients' statements on other nodes use this one too.
            with locked(FOLDER, SELF, fcntl.LOCK_EX), self.lock(fcntl.LOCK_EX):
                self.stop()
                self.start()


class Https(http.server.BaseHTTPRequestHandler):
    protocol_version = 'HTTP/1.1'
    disable_nagle_algorithm = True

    def body(self):
        if self.headers['Transfer-Encoding'] != 'chunked':
            return self.rfile.read(int(self.headers['Content-Length'] or 0))
        body = b''
        while piece := self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2]:
            body += piece
        return body

    def do_POST(self):
        library, body = self.server.library, self.body()
        is_client = not base64.b64decode(self.headers.get('Authorization', '')[6:]).startswith(b'holdfast:')
        with locked(FOLDER, SELF, fcntl.LOCK_SH) if is_client else contextlib.nullcontext(), library.lock(fcntl.LOCK_SH):
            with contextlib.closing(http.client.HTTPConnection(library.host, HTTP_PORT, source_address=(library.host, 0))) as inner:
                inner.request(self.command, self.path, body, dict(passed(self.headers)))
                answer = inner.getresponse()
                status, headers, text = answer.status, passed(answer.headers), answer.read()
        if not is_client and b'RELOAD CONFIG query is not supported' in text:
            library.reload()
            status, headers, text = 200, [], b''
        self.send_response_only(status)
        for name, value in [*headers, ('Content-Length', len(text))]:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_POST


def passed(headers):
    return [(name, value) for name, value in headers.items() if name.lower() not in ('connection', 'content-length', 'keep-alive', 'transfer-encoding')]


class Native(socketserver.BaseRequestHandler):
    def handle(self):
        with self.server.library.connect(NATIVE_PORT) as inner:
            inner.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                for source in select.select([self.request, inner], [], [])[0]:
                    if not (data := source.recv(65536)):
                        return
                    (self.request if source is inner else inner).sendall(data)


class Listener(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128

    def finish_request(self, request, address):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*(self.library.config.findtext(f'openSSL/server/{name}') for name in ('certificateFile', 'privateKeyFile')))
        request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(ConnectionError, ssl.SSLError), context.wrap_socket(request, server_side=True) as secured:
            super().finish_request(secured, address)


def serve(path):
    library, stopping = Library(path), threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    library.start()
    for name, handler in {'tcp_port_secure': Native, 'https_port': Https}.items():
        listener = Listener((library.host, int(library.config.findtext(name))), handler)
        listener.library = library
        threading.Thread(target=listener.serve_forever, daemon=True).start()
    while not stopping.wait(1):
        with library.lock(fcntl.LOCK_SH):
            if library.process.poll() is not None:
                os._exit(1)
    with library.lock(fcntl.LOCK_EX):
        library.stop()
        os._exit(0)


if __name__ == '__main__':
    os.environ['AWS_EC2_METADATA_DISABLED'] = 'true'
    verb, *rest = sys.argv[1:]
    if verb == 'server':
        serve(rest[0].removeprefix('--config-file='))
    elif verb == '--version':
        print(f'ClickHouse stand-in, library version {os.path.basename(os.path.dirname(FOLDER))}')
    elif verb in ('local', 'library'):
        if verb == 'library':
            ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        run_library(rest)
    else:
        sys.exit(f'The stand-in has no {verb}.')
