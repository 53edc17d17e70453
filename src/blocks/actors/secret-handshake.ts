// The handshake between a caller and an actor host on runtimes without pre-shared TLS keys: Bun and Deno.
//
//     host    challenge: 16 random bytes
//     caller  hello:     version, 16 random bytes, proof, its name
//     host    welcome:   proof
//
// Both proofs, and the key that encrypts the frames off loopback, come from the host's secret.
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { Connection, World } from '../../core/contracts/world.ts'
import type { HostRecord } from './actor-keys.ts'
import type { ReadHello, ReadWelcome } from './wire.ts'

const version = 1
const nonceBytes = 16
const proofAt = 1 + nonceBytes
const nameAt = proofAt + 32

export function greetWithSecret(
  { random }: World,
  connection: Connection,
  { secret, isSealed }: HostRecord,
  name: Uint8Array,
): ReadWelcome {
  let nonces: Uint8Array | undefined
  return (frame) => {
    if (nonces !== undefined) {
      if (!isProof(frame, derive(secret, 'welcome', nonces))) return 'refused'
      return { key: isSealed ? derive(secret, 'key', nonces) : undefined }
    }
    const callerNonce = random.bytes(nonceBytes)
    nonces = Buffer.concat([frame, callerNonce])
    connection.send(
      Buffer.concat([Uint8Array.of(version), callerNonce, derive(secret, 'hello', nonces, name), name]),
    )
    return 'pending'
  }
}

export function receiveWithSecret(
  { random }: World,
  connection: Connection,
  { secret, isSealed }: HostRecord,
): ReadHello {
  const challenge = random.bytes(nonceBytes)
  connection.send(challenge)
  return (hello) => {
    const nonces = Buffer.concat([challenge, hello.subarray(1, proofAt)])
    const name = hello.subarray(nameAt)
    const proof = hello.subarray(proofAt, nameAt)
    if (hello[0] !== version || !isProof(proof, derive(secret, 'hello', nonces, name))) return undefined
    const key = isSealed ? derive(secret, 'key', nonces) : undefined
    return { name, key, welcome: derive(secret, 'welcome', nonces) }
  }
}

function derive(secret: string, purpose: 'hello' | 'welcome' | 'key', ...parts: Uint8Array[]): Uint8Array {
  const hmac = createHmac('sha256', secret).update(purpose)
  for (const part of parts) hmac.update(part)
  return hmac.digest()
}

function isProof(given: Uint8Array, expected: Uint8Array): boolean {
  return given.length === expected.length && timingSafeEqual(given, expected)
}
