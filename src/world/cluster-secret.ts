// Derives TLS pre-shared keys from a cluster's secret: one key for its nodes, and one for its clients.
import { createHash, hkdfSync } from 'node:crypto'
import { invalidArgument } from '../core/contracts/errors.ts'
import { minSecretBytes, secretsIn } from '../core/contracts/secret-text.ts'

/** Whether a key admits nodes or clients. */
export type KeyRole = 'node' | 'client'

/** A TLS pre-shared key. */
export interface SharedKey {
  readonly role: KeyRole
  /** The key's name, which is sent in the clear. It reveals nothing about the key. */
  readonly identity: string
  readonly key: Buffer
}

const clientSecretPrefix = 'althing-client:'
/** A later version can change this salt to derive other keys from the same secret. */
const salt = 'althing transport keys 1'
const keyBytes = 32

/**
 * Derives the keys from a text with one secret per line. Empty lines and `#` comments are skipped. The first key of
 * each role is used to connect. Throws `invalid-argument`, and never includes a secret in the error.
 */
export function keysOf(text: string): readonly SharedKey[] {
  return secretsIn(text).flatMap(keysOfSecret)
}

/**
 * Derives the client secret from a cluster secret. It lets a client connect to the cluster, but not join it
 * as a node.
 */
export function clientSecretOf(clusterSecret: string): string {
  const client = keysOf(clusterSecret).find(({ role }) => role === 'client') as SharedKey
  return clientSecretPrefix + client.key.toString('base64url')
}

function keysOfSecret(secret: string): SharedKey[] {
  if (secret.startsWith(clientSecretPrefix)) return [keyOf('client', clientKeyIn(secret))]
  const bytes = Buffer.from(secret, 'utf8')
  if (bytes.length < minSecretBytes) {
    throw invalidArgument(
      'secret',
      `${bytes.length} bytes long`,
      `${minSecretBytes} bytes or more (openssl rand -base64 32 makes a good one)`,
    )
  }
  const derive = (role: KeyRole): Buffer => Buffer.from(hkdfSync('sha256', bytes, salt, role, keyBytes))
  return [keyOf('node', derive('node')), keyOf('client', derive('client'))]
}

function clientKeyIn(secret: string): Buffer {
  const key = Buffer.from(secret.slice(clientSecretPrefix.length), 'base64url')
  if (key.length !== keyBytes)
    throw invalidArgument('secret', `a client secret of ${key.length} bytes`, `${keyBytes} bytes long`)
  return key
}

function keyOf(role: KeyRole, key: Buffer): SharedKey {
  const id = createHash('sha256').update('althing key id').update(key).digest('hex').slice(0, 16)
  return { role, identity: `althing-${role}-${id}`, key }
}
