"""Serves moto's EC2, or the service named as the argument, on a free loopback port until standard input closes. Prints the port and the folder of AWS's service models."""
import json
import logging
import os
import sys
import threading

import botocore
from moto.moto_server.werkzeug_app import create_backend_app
from werkzeug.serving import make_server

logging.getLogger("werkzeug").setLevel(logging.ERROR)
server = make_server("127.0.0.1", 0, create_backend_app(sys.argv[1] if len(sys.argv) > 1 else "ec2"))
threading.Thread(target=server.serve_forever, daemon=True).start()
print(json.dumps({"port": server.port, "models": os.path.join(botocore.__path__[0], "data")}), flush=True)
sys.stdin.read()
os._exit(0)
