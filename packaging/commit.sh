#!/bin/sh
# Prints the commit that this source is of. In an archive git has filled it in (.gitattributes).
archived='$Format:%H$'
case $archived in
*Format*) git describe --always --dirty --abbrev=12 --exclude='*' 2>/dev/null || echo unknown ;;
*) printf '%.12s\n' "$archived" ;;
esac
