// The stored records of access control: its settings, users, roles and tokens, with their keys and validation.
import { type Grant, type Right, rights } from './grants.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { accessPrefix } from '../../core/model/system-keys.ts'

/** The cluster's access control settings, stored as versioned JSON under a system key. */

export interface AccessSettings {
  readonly version: 1
  /** Whether access control is enabled. */
  readonly isEnabled: boolean
  /** The key with which nodes authenticate to each other if TLS does not identify them: 256 bits, in base64url. */
  readonly nodeKey: string
}

export interface UserRecord {
  readonly version: 1
  readonly roles: readonly string[]
  /** A random value that changes with the password, which invalidates earlier sign-ins. */
  readonly epoch: string
  /** The password hash. Absent if the user has no password. */
  readonly password?: PasswordHash
  /** Whether a certificate with this user's name as its common name can sign in. */
  readonly allowsCertificate?: boolean
  readonly createdAtMs: number
}

/** An scrypt hash (RFC 7914). It records its parameters, so it stays valid if the defaults change. */
export interface PasswordHash {
  readonly algorithm: 'scrypt'
  readonly cost: number
  readonly blockSize: number
  readonly parallelization: number
  /** The salt, in base64url. */
  readonly salt: string
  readonly hash: string
}

export interface RoleRecord {
  readonly version: 1
  readonly grants: readonly Grant[]
}

export interface TokenRecord {
  readonly version: 1
  readonly user: string
  /** The SHA-256 of the token's secret, in base64url. The secret has 256 random bits, so a fast hash suffices. */
  readonly hash: string
  readonly label: string
  readonly createdAtMs: number
  /** When the token expires, in Unix milliseconds. If absent, it is valid until revoked. */
  readonly expiresAtMs?: number
}

export const settingsKey = `${accessPrefix}settings`
export const usersPrefix = `${accessPrefix}users/`
export const rolesPrefix = `${accessPrefix}roles/`
export const tokensPrefix = `${accessPrefix}tokens/`

/** The built-in role with all permissions. It cannot be changed or removed. */
export const rootRole = 'root'

const namePattern = /^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$/

/** Validates the name of a user, role or group. Throws `invalid-argument`. */
export function validateName(field: string, name: unknown): asserts name is string {
  if (typeof name === 'string' && namePattern.test(name)) return
  throw invalidArgument(
    field,
    name,
    '1 to 64 letters, digits, dots, dashes, underscores or @, beginning with a letter or digit',
  )
}

const maxKeyBytes = 4 * 1024

/** Validates a grant from a caller. Throws `invalid-argument`. */
export function validateGrant(value: unknown): asserts value is Grant {
  const grant = (value ?? {}) as Partial<Record<keyof Grant, unknown>>
  if (!isByteString(grant.key))
    throw invalidArgument('grant.key', grant.key, 'a key, or the start of a range')
  if (grant.end !== undefined && grant.end !== null && !isByteString(grant.end))
    throw invalidArgument(
      'grant.end',
      grant.end,
      'the end of a range (not included), or null for all that follows',
    )
  const hasValidRights = Array.isArray(grant.rights) && grant.rights.length > 0 && grant.rights.every(isRight)
  if (!hasValidRights)
    throw invalidArgument('grant.rights', grant.rights, `one or more of ${rights.join(', ')}`)
  // A narrower grant would suggest that it reveals only those keys.
  if ((grant.rights as Right[]).includes('reveal') && (grant.key !== '' || grant.end !== null))
    throw invalidArgument('grant.key', grant.key, "all keys (--all) for the permission 'reveal'")
  if (grant.group !== undefined && grant.group !== '*') validateName('grant.group', grant.group)
}

function isRight(value: unknown): value is Right {
  return (rights as readonly unknown[]).includes(value)
}

function isByteString(value: unknown): value is string {
  return typeof value === 'string' && value.length <= maxKeyBytes && /^[\u0000-\u00ff]*$/.test(value)
}
