# Boots a Debian system as the first process of new namespaces (machine.rs). $1: its files, which stay unchanged; $2: an empty
# directory for what it changes, which the kernel discards with these namespaces; $3: a directory that all machines share;
# $4: its host name.
set -eu
mount -t tmpfs tmpfs "$2"
mkdir "$2/root" "$2/changes" "$2/scratch"
mount -t overlay -o "lowerdir=$1,upperdir=$2/changes,workdir=$2/scratch" overlay "$2/root"
cd "$2/root"
echo "$4" > etc/hostname
printf '127.0.0.1 localhost\n127.0.1.1 %s\n' "$4" > etc/hosts
# The files were made on the host, and have its name server and one id for all machines.
: > etc/resolv.conf
: > etc/machine-id
mkdir srv/backup
mount --bind "$3" srv/backup
mount -t proc proc proc
# The settings of the kernel belong to the host.
mount --bind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=755 tmpfs dev
for device in null zero full random urandom tty; do
	touch "dev/$device"
	mount --bind "/dev/$device" "dev/$device"
done
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=0666,mode=620 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
# systemd leaves this to the manager of a container, and LoadCredential= needs it. unshare has already detached the mounts from the host's.
mount --make-rshared .
ip link set lo up
# systemd then leaves the clock and the kernel alone.
export container=test
exec chroot . /lib/systemd/systemd --unit=multi-user.target
