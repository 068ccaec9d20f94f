# Shared by the backup scripts. $1 is the server's directory, which setup.sh created.
. "$(dirname "$0")/../postgresql/lib.sh"

backups=$(dirname "$server")/backups # must contain only the backups of this cluster
