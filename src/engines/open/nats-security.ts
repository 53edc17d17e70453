import { invalidArgument } from '../../core/contracts/errors.ts'
import { isSecretTls } from '../../world/tls-options.ts'
import { type ClientSecurity, credentialsOf, tlsOf, pemContentsOf } from './client-security.ts'

type Environment = Readonly<Record<string, string | undefined>>

/**
 * Converts a cluster client's login and TLS options, or their variables, to those of NATS's `connect`. Credentials in
 * the URL take precedence. Throws `invalid-argument`.
 */
export function natsSecurityOf(
  url: string,
  options: ClientSecurity,
  env: Environment = process.env,
): Readonly<Record<string, unknown>> {
  if (options.secret !== undefined) throw invalidArgument('secret', 'given', 'omitted: NATS takes `tls`')
  // A secret in the environment is meant for an Althing cluster, so ignore it.
  const natsEnv = { ...env, ALTHING_SECRET: undefined, ALTHING_SECRET_FILE: undefined }
  const tls = tlsOf(options, natsEnv)
  return {
    ...(/^nats:\/\/[^/?#]*@/.test(url) ? {} : loginOf(options, natsEnv)),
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

function loginOf(options: ClientSecurity, env: Environment): Readonly<Record<string, string>> {
  const { token, user, password } = credentialsOf(options, env) ?? {}
  if (token !== undefined) return { token }
  return user === undefined || password === undefined ? {} : { user, pass: password }
}
