// TLS settings and tokens, with the rules of the CLI.
import { X509Certificate } from 'node:crypto';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { createSecureContext, type SecureContext } from 'node:tls';

const maxToken = 16 << 10;

/**
 * How a client verifies nodes and identifies itself. An empty object is anonymous plaintext. Certificates are read for
 * each new connection, and a token file every second, so they can be renewed in place.
 */
export interface Credentials {
  /** Supplies ca.crt and, unless there is a token, client.crt and client.key (or tls.crt and tls.key) if present. */
  certsDir?: string;
  caFile?: string;
  certFile?: string;
  keyFile?: string;
  /** Enables TLS with Node's CAs. Each of the fields above implies TLS. */
  tls?: boolean;
  /** An API key or an OIDC token. Without TLS it is sent to loopback addresses only. */
  token?: string;
  tokenFile?: string;
}

/** Reads GRANARY_CERTS_DIR and the other variables that are named after the fields. */
export function credentialsFromEnv(): Credentials {
  const { env } = process;
  return {
    certsDir: env.GRANARY_CERTS_DIR,
    caFile: env.GRANARY_CA_FILE,
    certFile: env.GRANARY_CERT_FILE,
    keyFile: env.GRANARY_KEY_FILE,
    tls: !/^(|0|f|false)$/i.test(env.GRANARY_TLS ?? ''), // a typo must not disable TLS
    token: env.GRANARY_TOKEN,
    tokenFile: env.GRANARY_TOKEN_FILE,
  };
}

/**
 * Reads the certificate files. Undefined means plaintext.
 * @internal
 */
export function loadTls(credentials: Credentials): SecureContext | undefined {
  let { caFile, certFile, keyFile } = credentials;
  if (!certFile !== !keyFile) throw new TypeError('a client certificate needs both a certificate file and a key file');
  if (credentials.certsDir) {
    const directory = expandHome(credentials.certsDir);
    caFile ||= join(directory, 'ca.crt');
    const stem = [join(directory, 'client'), join(directory, 'tls')].find((stem) => existsSync(`${stem}.crt`));
    if (stem && !(certFile || credentials.token || credentials.tokenFile)) {
      [certFile, keyFile] = [`${stem}.crt`, `${stem}.key`];
    }
  }
  if (!(credentials.tls || caFile || certFile)) return undefined;
  const files = [caFile, certFile, keyFile];
  try {
    const [ca, cert, key] = files.map((file) => (file ? readText(file) : undefined));
    for (const pem of [ca, cert]) if (pem !== undefined) new X509Certificate(pem); // Node ignores an empty file
    return createSecureContext({ ca, cert, key });
  } catch (cause) {
    throw new Error(`cannot load ${files.filter(Boolean).join(', ')}: ${(cause as Error).message}`, { cause });
  }
}

/**
 * Returns a function that returns the current bearer token, or '' if there is none.
 * @internal
 */
export function tokenSource({ token, tokenFile }: Credentials): () => string {
  if (token && tokenFile) throw new TypeError('both a token and a token file are set; use one');
  let value = tokenFile ? readToken(tokenFile) : token ? checkToken(token) : '';
  let readAt = performance.now();
  return () => {
    if (tokenFile && performance.now() - readAt >= 1000) {
      readAt = performance.now();
      try {
        value = readToken(tokenFile);
      } catch {
        // The previous token serves while the file is replaced.
      }
    }
    return value;
  };
}

function readToken(file: string): string {
  if (!statSync(expandHome(file), { throwIfNoEntry: false })?.isFile()) {
    throw new Error(`the token file ${file} is missing or is not a regular file`); // a pipe cannot be read again
  }
  return checkToken(readText(file));
}

function checkToken(text: string): string {
  const token = text.trim();
  if (token.length > maxToken || !/^[!-~]+$/.test(token)) {
    throw new TypeError(`a token must have 1 to ${maxToken} printable ASCII characters and no spaces`);
  }
  return token;
}

/** Reads a file that Windows tools may have written with a byte order mark. */
function readText(file: string): string {
  const data = readFileSync(expandHome(file));
  return new TextDecoder(data[0] === 0xff ? 'utf-16le' : data[0] === 0xfe ? 'utf-16be' : 'utf-8').decode(data);
}

function expandHome(path: string): string {
  return path.replace(/^~(?=\/|$)/, homedir);
}
