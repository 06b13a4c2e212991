package transport

import "golang.org/x/sys/unix"

func retransmitsOf(fd uintptr) uint64 {
	info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return uint64(info.Total_retrans - min(info.Dsack_dups, info.Total_retrans))
}
