package client

import (
	"context"

	"google.golang.org/grpc"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// listPageBytes of rows end a request of an upload.
const listPageBytes = 512 << 10

// ReplaceList replaces all rows of an app's named list atomically, in as many requests as they need. It returns the
// number of different keys. After an error, the list has either all its earlier rows or all the new ones.
// [appv1.AppServiceClient] has the calls that edit and read a list.
func ReplaceList(ctx context.Context, conn grpc.ClientConnInterface, app, list string, rows []*appv1.ListRow,
) (int, error) {
	for token := ""; ; {
		n := 0
		for size := 0; n < len(rows) && size < listPageBytes; n++ {
			size += rows[n].SizeVT()
		}
		req := &appv1.ReplaceListRequest{App: app, List: list, Rows: rows[:n], More: n < len(rows), UploadToken: token}
		res, err := appv1.NewAppServiceClient(conn).ReplaceList(ctx, req)
		if err != nil || !req.More {
			return int(res.GetSize()), err
		}
		rows, token = rows[n:], res.UploadToken
	}
}
