# Usage: standby.sh SERVICE USER
# Copies the primary at the first start, and then follows it through the socket in /primary.
set -eu
data=/standby/data
if [ "$(id -u)" = 0 ]; then
    chown postgres /standby
    exec su -s /bin/sh -c "PATH='$PATH' exec sh /standby.sh \"\$@\"" -- postgres sh "$@"
fi
if [ ! -d $data ]; then
    until pg_isready --quiet --host "$1"; do sleep 1; done
    rm -rf $data.new
    pg_basebackup --host /primary --username "$2" --pgdata $data.new --write-recovery-conf --checkpoint fast
    printf "\ninclude = '/standby/limits.conf'\n" >> $data.new/postgresql.conf
    mv $data.new $data
fi
# It would not start with lower limits than the primary has.  If the primary is down, the last ones stay.
if psql --host /primary --username "$2" --dbname postgres --no-align --tuples-only --command "
    SELECT format('%s = %L', name, setting) FROM pg_settings
    WHERE context = 'postmaster' AND (name LIKE 'max\_%' OR name = 'shared_preload_libraries')
" > /standby/limits.new; then
    mv /standby/limits.new /standby/limits.conf
fi
exec postgres -D $data
