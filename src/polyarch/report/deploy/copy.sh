# Usage: copy.sh PATH...
# Copies each folder in /from to its volume in /to, without these paths, which hold data.
set -eu
chmod a+rwx /to/*  # the services may run as any user
[ -d /from ] || exit 0
cd /from
for path; do
    shift
    set -- "$@" -o -path "$(printf '%s' "$path" | sed 's/[][*?\\]/\\&/g')"
done
find ./* \( -name .git "$@" \) -prune -o \
    -exec sh -c 'tar -cf - --no-recursion "$@" | tar -xf - -C /to' sh {} +
