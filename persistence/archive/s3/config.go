package s3

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

type config struct {
	bucket, prefix, host string
	dualStack            bool
	options              minio.Options
}

var (
	parameters = []string{"endpoint", "region", "addressing", "credentials"}
	addressing = map[string]minio.BucketLookupType{
		"": minio.BucketLookupAuto, "path": minio.BucketLookupPath, "virtual": minio.BucketLookupDNS,
	}
)

// parseConfig never quotes the URL in an error, because it may hold a secret by mistake.
func parseConfig(location string, getenv func(string) string) (c config, err error) {
	if strings.Contains(location, "@") {
		return c, errors.New("an S3 URL must not contain credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	u, err := url.Parse(location)
	if err != nil || u.Scheme != "s3" || u.Port() != "" || u.Fragment != "" {
		return c, errors.New("invalid S3 URL: use s3://bucket/prefix, optionally with ?endpoint=https://host:port")
	}
	if err := s3utils.CheckValidBucketName(u.Host); err != nil {
		return c, fmt.Errorf("invalid S3 URL: %w", err)
	}
	c.bucket = u.Host
	if c.prefix = strings.Trim(u.Path, "/"); c.prefix != "" {
		c.prefix += "/"
	}
	query, err := url.ParseQuery(u.RawQuery)
	valid := err == nil
	for name, values := range query {
		valid = valid && slices.Contains(parameters, name) && len(values) == 1 && values[0] != ""
	}
	if !valid {
		return c, fmt.Errorf("invalid S3 URL: the parameters are %s, each with one value", strings.Join(parameters, ", "))
	}
	c.host, c.options.Secure, err = parseEndpoint(cmp.Or(query.Get("endpoint"), getenv("AWS_ENDPOINT_URL_S3"),
		getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
	if err != nil {
		return c, err
	}
	c.dualStack = strings.Contains(c.host, "dualstack.") || strings.EqualFold(getenv("AWS_USE_DUALSTACK_ENDPOINT"), "true")
	c.options.Region = cmp.Or(query.Get("region"), getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION"))
	if c.options.BucketLookup, valid = addressing[query.Get("addressing")]; !valid {
		return c, errors.New("invalid S3 URL: addressing must be path or virtual")
	}
	c.options.Creds, err = chooseCredentials(query.Get("credentials"), getenv)
	return c, err
}

func parseEndpoint(endpoint string) (host string, secure bool, err error) {
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" ||
		strings.TrimSuffix(endpoint, "/") != u.Scheme+"://"+u.Host {
		return "", false, errors.New("invalid S3 endpoint: use https://host[:port] or http://host[:port]")
	}
	return u.Host, u.Scheme == "https", nil
}

// chooseCredentials picks one source. A chain would hide that source's errors and fall back to anonymous requests.
func chooseCredentials(source string, getenv func(string) string) (*credentials.Credentials, error) {
	id, secret := getenv("AWS_ACCESS_KEY_ID"), getenv("AWS_SECRET_ACCESS_KEY")
	switch {
	case source == "instance":
		return credentials.NewIAM(""), nil
	case source != "":
		return nil, errors.New("invalid S3 URL: the only value of credentials is instance")
	case id != "" && secret != "":
		return credentials.NewStaticV4(id, secret, getenv("AWS_SESSION_TOKEN")), nil
	case id != "" || secret != "":
		return nil, errors.New("incomplete S3 credentials: set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	case cmp.Or(getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"),
		getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI")) != "":
		return credentials.NewIAM(""), nil
	}
	file := cmp.Or(getenv("AWS_SHARED_CREDENTIALS_FILE"), filepath.Join(getenv("HOME"), ".aws", "credentials"))
	if _, err := os.Stat(file); err != nil {
		return nil, errors.New("no S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, point " +
			"AWS_SHARED_CREDENTIALS_FILE at a file, or add ?credentials=instance to use the EC2 instance role")
	}
	profile := cmp.Or(getenv("AWS_PROFILE"), "default")
	creds := credentials.NewFileAWSCredentials(file, profile)
	if v, err := creds.GetWithContext(nil); err != nil || v.SecretAccessKey == "" { // err may quote a line of the file
		return nil, fmt.Errorf("cannot read the keys of profile %q from %s", profile, file)
	}
	return creds, nil
}
