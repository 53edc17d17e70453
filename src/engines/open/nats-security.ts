import { invalidArgument } from '../../core/contracts/errors.ts'
import { isSecretTls } from '../../world/tls-options.ts'
import {
  type ClientSecurity,
  credentialsOf,
  type Environment,
  pemContentsOf,
  tlsOf,
} from './client-security.ts'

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
  const login = /^nats:\/\/[^/?#]*@/.test(url) ? {} : loginOf(options, natsEnv)
  if (tls === undefined || isSecretTls(tls)) return login
  const name = tls.serverName === undefined ? {} : { servername: tls.serverName }
  return { ...login, tls: { ...pemContentsOf(tls), files: tls, ...name } }
}

function loginOf(options: ClientSecurity, env: Environment): Readonly<Record<string, string>> {
  const { token, user, password } = credentialsOf(options, env) ?? {}
  if (token !== undefined) return { token }
  return user === undefined || password === undefined ? {} : { user, pass: password }
}
