/** For each engine: how to trust an authority, and how to accept a certificate for another name. */
const fixes = {
  etcd: ['set tls.caFile or ALTHING_TLS_CA', 'set tls.serverName or ALTHING_TLS_SERVER_NAME to that name'],
  redis: [
    'set NODE_EXTRA_CA_CERTS, or tls.ca in an ioredis client',
    'set tls.servername in an ioredis client',
  ],
  postgres: [
    'add sslrootcert=FILE to the URL, or set ssl.ca in your pool',
    'use sslmode=verify-ca&uselibpqcompat=true&sslrootcert=FILE if that authority signs only this server',
  ],
} as const

/** Adds the fix to a certificate error. It matches Node.js's message, because client libraries drop the code. */
export function withCertificateHint(message: string, engine: keyof typeof fixes): string {
  const [authority, name] = fixes[engine]
  if (/self.signed certificate|unable to (verify the first|get (local )?issuer) certificate/.test(message))
    return `${message}; to trust the server's certificate authority, ${authority}`
  const isOfName = /does not match certificate's altnames|the server's certificate is for/.test(message)
  return isOfName ? `${message}; connect by a name that the certificate has, or ${name}` : message
}
