#!/bin/bash
# Only checks the variables. The node formats its volume when it starts.
exec /usr/bin/quire container configure
