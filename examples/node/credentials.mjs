// Channel credentials from the environment variables that the granary CLI uses.
import { existsSync, readFileSync } from "node:fs";
import grpc from "@grpc/grpc-js";

const env = process.env;
const read = (path) => (path ? readFileSync(path) : null);
const inDir = (name) => env.GRANARY_CERTS_DIR && `${env.GRANARY_CERTS_DIR}/${name}`;

export function credentialsFromEnv() {
  const token = env.GRANARY_TOKEN || read(env.GRANARY_TOKEN_FILE)?.toString().trim();
  const ca = env.GRANARY_CA_FILE || inDir("ca.crt");
  let [cert, key] = [env.GRANARY_CERT_FILE, env.GRANARY_KEY_FILE];
  if (!cert && !token && existsSync(inDir("client.crt") ?? "")) {
    [cert, key] = [inDir("client.crt"), inDir("client.key")];
  }
  if (!ca && !cert && !token) return grpc.credentials.createInsecure();

  const tls = grpc.credentials.createSsl(read(ca), read(key), read(cert));
  if (!token) return tls;
  const metadata = new grpc.Metadata();
  metadata.set("authorization", `Bearer ${token}`);
  const bearer = grpc.credentials.createFromMetadataGenerator((_, done) => done(null, metadata));
  return grpc.credentials.combineChannelCredentials(tls, bearer);
}
