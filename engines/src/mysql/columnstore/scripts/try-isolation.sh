#!/bin/bash
# Fails if a server's namespaces cannot be created. Usage: try-isolation.sh
. ./isolation.sh
bwrap "${isolation[@]}" true
