import { invalidArgument } from '../../core/contracts/errors.ts'
import { isSecretTls } from '../../world/tls-options.ts'
import { type ClientSecurity, credentialsOf, tlsOf, pemContentsOf } from './client-security.ts'

type Environment = Readonly<Record<string, string | undefined>>

/**
 * How a client of NATS shows who it is, and how its connections are secured, in the words of NATS's own `connect`: by the same options and variables as a client of a cluster. What the URL
 * says of credentials goes before. Throws `invalid-argument`.
 */
export function natsSecurityOf(
  url: string,
  options: ClientSecurity,
  env: Environment = process.env,
): Readonly<Record<string, unknown>> {
  if (options.secret !== undefined) throw invalidArgument('secret', 'given', 'omitted: NATS takes `tls`')
  // A secret that is there for a cluster beside it says nothing to NATS.
  const known = { ...env, ALTHING_SECRET: undefined, ALTHING_SECRET_FILE: undefined }
  const tls = tlsOf(options, known)
  return {
    ...(/^nats:\/\/[^/?#]*@/.test(url) ? {} : shown(options, known)),
    ...(tls === undefined || isSecretTls(tls)
      ? {}
      : {
          tls: {
            ...pemContentsOf(tls),
            files: tls,
            ...(tls.serverName !== undefined && { servername: tls.serverName }),
          },
        }),
  }
}

function shown(options: ClientSecurity, env: Environment): Readonly<Record<string, string>> {
  const { token, user, password } = credentialsOf(options, env) ?? {}
  if (token !== undefined) return { token }
  return user === undefined || password === undefined ? {} : { user, pass: password }
}
