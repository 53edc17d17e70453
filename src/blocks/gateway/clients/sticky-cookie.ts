import { createHmac, timingSafeEqual } from 'node:crypto'
import { NodeAesGcm } from '../../../core/base/aes-gcm.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { HttpHeaders } from '../../../core/contracts/http.ts'
import { minSecretBytes } from '../../../core/contracts/secret-text.ts'
import { cookieNamed } from '../header-fields.ts'

/** Configures the signed cookie that keeps a client on one instance. */
export interface StickyCookieOptions {
  /** 1 to 4 secrets of at least 16 bytes, the same in all gateways. The first signs; cookies signed with any are accepted, so put a new one first and remove the old one a `sessionIdle` later. */
  readonly secrets: readonly string[]
  /** The cookie's name. With several services, each uses `NAME.SERVICE`. Default: `'althing-route'`. */
  readonly name?: string
  /** The cookie's `SameSite` attribute. `'none'` also sets `Secure`. Default: `'lax'`. */
  readonly sameSite?: 'lax' | 'strict' | 'none'
}

export interface StickyCookieConfig extends Required<StickyCookieOptions> {
  readonly idleMs: number
  /** A second cookie name, which is read if the cookie `name` leads to no instance. */
  readonly formerName?: string
}

/** The contents of a verified sticky-session cookie. */
export interface StickyClaim {
  /** A random id, or the encoded id of a client that named itself before it had a cookie. */
  readonly clientId: string
  /** Where the client was last sent; `undefined` when that instance is gone. */
  readonly instanceId: string | undefined
  /** When the cookie was issued, in milliseconds since the Unix epoch. */
  readonly issuedMs: number
}

const sameSites = { lax: 'Lax', strict: 'Strict', none: 'None' } as const
const maxSecrets = 4
/** A cookie that is dated further in the future than this is refused. */
const maxAheadMs = 60_000

/** Validates the options. Throws `invalid-argument`, which never includes a secret. */
export function parseCookieOptions(options: StickyCookieOptions, idleMs: number): StickyCookieConfig {
  if (typeof options !== 'object') throw invalidArgument('cookie', typeof options, 'an object')
  assertKnownOptions(options, ['secrets', 'name', 'sameSite'])
  const { secrets, name = 'althing-route', sameSite = 'lax' } = options
  const allowed = `1 to ${maxSecrets} strings of at least ${minSecretBytes} bytes`
  if (!Array.isArray(secrets) || secrets.length === 0 || secrets.length > maxSecrets)
    throw invalidArgument('cookie.secrets', 'an invalid list', allowed)
  if (!secrets.every((secret) => typeof secret === 'string' && Buffer.byteLength(secret) >= minSecretBytes))
    throw invalidArgument('cookie.secrets', 'a list with a secret that is too short', allowed)
  if (typeof name !== 'string' || !/^[A-Za-z0-9_-]{1,64}$/.test(name))
    throw invalidArgument('cookie.name', name, '1 to 64 letters, digits, - and _')
  if (!Object.hasOwn(sameSites, sameSite))
    throw invalidArgument('cookie.sameSite', sameSite, `one of ${Object.keys(sameSites).join(', ')}`)
  return { secrets, name, sameSite, idleMs }
}

/** The prefix of the key of a session that only a cookie identifies. */
export const cookiePrefix = 'cookie:'
/** The prefix of a client id that encodes its session's key. No random id contains this character. */
const namedMark = '~'
/** The prefix of such an id inside a cookie, where it is encrypted. */
const sealedMark = '!'
const nonceBytes = 12
const cipher = new NodeAesGcm()
const nothing = new Uint8Array()

export function clientIdOfSession(key: string): string {
  if (key.startsWith(cookiePrefix)) return key.slice(cookiePrefix.length)
  return namedMark + Buffer.from(key).toString('base64url')
}

export function sessionOfClientId(clientId: string): string {
  if (!clientId.startsWith(namedMark)) return cookiePrefix + clientId
  return Buffer.from(clientId.slice(namedMark.length), 'base64url').toString()
}

/** Gives each of several services its own cookie. Both names are read, since rules may add or remove services. */
export function cookieOfService(
  config: StickyCookieConfig,
  service: string,
  isAlone: boolean,
): StickyCookieConfig {
  const scoped = `${config.name}.${service}`
  return isAlone ? { ...config, formerName: scoped } : { ...config, name: scoped, formerName: config.name }
}

/**
 * Reads and writes the sticky-session cookie, `CLIENT.INSTANCE.TIME.SIGNATURE`. Only gateways with the secret can
 * decode it, and each then knows where the client was last sent, without asking the others.
 */
export class StickyCookie {
  readonly #config: StickyCookieConfig
  /** The instance id for each code that a cookie may carry, under any secret. */
  readonly #instances = new Map<string, string>()
  /** The code of each instance under the first secret. */
  readonly #codes = new Map<string, string>()
  /** The keys that encrypt the ids of users and devices, one for each secret. */
  readonly #keys: readonly Buffer[]

  constructor(config: StickyCookieConfig) {
    this.#config = config
    this.#keys = config.secrets.map((secret) => createHmac('sha256', secret).update('client').digest())
  }

  setInstances(instanceIds: ReadonlySet<string>): void {
    const known = new Set(this.#instances.values())
    for (const [code, id] of this.#instances) if (!instanceIds.has(id)) this.#instances.delete(code)
    for (const id of this.#codes.keys()) if (!instanceIds.has(id)) this.#codes.delete(id)
    for (const id of instanceIds) {
      if (known.has(id)) continue
      const codes = this.#config.secrets.map((secret) => instanceCode(secret, id))
      for (const code of codes) this.#instances.set(code, id)
      this.#codes.set(id, codes[0] as string)
    }
  }

  /** Returns `undefined` unless the request has a genuine cookie that was issued within the idle time. */
  read(headers: HttpHeaders, wallMs: number): StickyClaim | undefined {
    const { name, formerName } = this.#config
    const claim = this.#claimIn(cookieNamed(headers, name), wallMs)
    if (claim?.instanceId !== undefined || formerName === undefined) return claim
    return this.#claimIn(cookieNamed(headers, formerName), wallMs) ?? claim
  }

  #claimIn(value: string | undefined, wallMs: number): StickyClaim | undefined {
    const parts = value?.split('.') ?? []
    const [clientId, code, time, given] = parts
    if (parts.length !== 4 || !clientId || !code || !time || !given) return undefined
    if (!this.#config.secrets.some((secret) => isSame(given, sign(secret, `${clientId}.${code}.${time}`))))
      return undefined
    const issuedMs = Number.parseInt(time, 36) * 1_000
    if (wallMs - issuedMs > this.#config.idleMs || issuedMs - wallMs > maxAheadMs) return undefined
    return { clientId: this.#opened(clientId), instanceId: this.#instances.get(code), issuedMs }
  }

  /** Encrypts a client id that holds a user's or device's id. The nonce is derived from it, so needs no randomness. */
  #sealed(clientId: string): string {
    if (!clientId.startsWith(namedMark)) return clientId
    const key = this.#keys[0] as Buffer
    const secret = this.#config.secrets[0] as string
    const nonce = createHmac('sha256', secret).update(`nonce ${clientId}`).digest().subarray(0, nonceBytes)
    const sealed = cipher.seal(key, nonce, Buffer.from(sessionOfClientId(clientId)), nothing)
    return sealedMark + Buffer.concat([nonce, sealed]).toString('base64url')
  }

  /** Decrypts a client id. One that no secret decrypts is returned unchanged, and names a session of its own. */
  #opened(clientId: string): string {
    if (!clientId.startsWith(sealedMark)) return clientId
    const bytes = Buffer.from(clientId.slice(sealedMark.length), 'base64url')
    for (const key of this.#keys) {
      const session = cipher.open(key, bytes.subarray(0, nonceBytes), bytes.subarray(nonceBytes), nothing)
      if (session !== undefined) return clientIdOfSession(Buffer.from(session).toString())
    }
    return clientId
  }

  /** The `Set-Cookie` for a client that is sent to this instance, or `undefined` if its cookie is still good. */
  renewed(
    clientId: string,
    claim: StickyClaim | undefined,
    instanceId: string,
    isSecure: boolean,
    wallMs: number,
  ): string | undefined {
    const { secrets, name, sameSite, idleMs } = this.#config
    if (claim?.instanceId === instanceId && wallMs - claim.issuedMs < idleMs / 4) return undefined
    const code = this.#codes.get(instanceId)
    if (code === undefined) return undefined
    const secret = secrets[0] as string
    const value = `${this.#sealed(clientId)}.${code}.${Math.floor(wallMs / 1_000).toString(36)}`
    const secure = isSecure || sameSite === 'none' ? '; Secure' : ''
    const lifetime = Math.ceil(idleMs / 1_000)
    return `${name}=${value}.${sign(secret, value)}; Path=/; Max-Age=${lifetime}; HttpOnly; SameSite=${sameSites[sameSite]}${secure}`
  }
}

function sign(secret: string, value: string): string {
  return createHmac('sha256', secret).update(`cookie ${value}`).digest('base64url')
}

function instanceCode(secret: string, instanceId: string): string {
  return createHmac('sha256', secret).update(`instance ${instanceId}`).digest('base64url').slice(0, 16)
}

function isSame(given: string, expected: string): boolean {
  const a = Buffer.from(given)
  const b = Buffer.from(expected)
  return a.length === b.length && timingSafeEqual(a, b)
}
