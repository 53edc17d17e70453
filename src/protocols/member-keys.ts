// The keys with which the members of a Byzantine fault-tolerant group authenticate their messages.
import {
  createHmac,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  hkdfSync,
  type KeyObject,
  sign,
  verify,
} from 'node:crypto'
import { invalidArgument } from '../core/contracts/errors.ts'
import type { Keyring } from './keyring.ts'
import type { NodeId } from './raft/types.ts'

/** The size of a member's random secret. It yields an Ed25519 signing key, and an X25519 key to agree on MAC keys. */
export const secretBytes = 32

const keyBytes = 32
const macBytes = 16
const publicKeyPattern = /^[\w-]{86}$/

/** The DER prefixes of raw keys (RFC 8410). */
const curves = {
  ed25519: { secret: '302e020100300506032b657004220420', public: '302a300506032b6570032100' },
  x25519: { secret: '302e020100300506032b656e04220420', public: '302a300506032b656e032100' },
} as const
type Curve = keyof typeof curves

/** Derives a member's public key: 86 characters of base64url. Throws `invalid-argument`. */
export function publicKeyOf(secret: Uint8Array): string {
  const keys = (['ed25519', 'x25519'] as const).map((curve) =>
    createPublicKey(privateKeyOf(secret, curve)).export({ format: 'der', type: 'spki' }).subarray(-keyBytes),
  )
  return Buffer.concat(keys).toString('base64url')
}

/** `publicKeys` lists all members, including this one. Throws `invalid-argument`, without showing the secret. */
export function createKeyring(
  self: NodeId,
  secret: Uint8Array,
  publicKeys: Readonly<Record<NodeId, string>>,
): Keyring {
  const ownPublicKey = publicKeyOf(secret)
  if (publicKeys[self] !== ownPublicKey)
    throw invalidArgument(
      `public key of member ${self}`,
      publicKeys[self],
      `the key derived from its secret, ${ownPublicKey}`,
    )
  const signing = privateKeyOf(secret, 'ed25519')
  const agreeing = privateKeyOf(secret, 'x25519')
  const peers = new Map<NodeId, Peer>()
  for (const [id, text] of Object.entries(publicKeys)) {
    const peer = peerOf(id, text, agreeing)
    // Two members with the same secret would give its holder two votes.
    const twin = [...peers].find(([, other]) => other.verifying.equals(peer.verifying))
    if (twin !== undefined)
      throw invalidArgument(`public key of member ${id}`, text, `different from that of member ${twin[0]}`)
    peers.set(Number(id), peer)
  }
  return {
    sign: (data) => sign(null, data, signing),
    verify: (signer, data, signature) => {
      const peer = peers.get(signer)
      return peer !== undefined && verify(null, data, peer.verifying, signature)
    },
    mac: (id, data) => {
      const peer = peers.get(id)
      return peer && createHmac('sha256', peer.macKey).update(data).digest().subarray(0, macBytes)
    },
  }
}

interface Peer {
  readonly verifying: KeyObject
  readonly macKey: Uint8Array
}

function peerOf(id: string, text: string, agreeing: KeyObject): Peer {
  const invalidKey = (): Error =>
    invalidArgument(`public key of member ${id}`, text, 'a public key: 86 characters of base64url')
  if (!publicKeyPattern.test(text)) throw invalidKey()
  const bytes = Buffer.from(text, 'base64url')
  try {
    const shared = diffieHellman({
      privateKey: agreeing,
      publicKey: importPublic(bytes.subarray(keyBytes), 'x25519'),
    })
    return { verifying: importPublic(bytes.subarray(0, keyBytes), 'ed25519'), macKey: derive(shared, 'mac') }
  } catch {
    // The key is a point of small order, which would yield a shared secret that everyone knows.
    throw invalidKey()
  }
}

function privateKeyOf(secret: Uint8Array, curve: Curve): KeyObject {
  if (secret.byteLength !== secretBytes)
    throw invalidArgument('length of the secret', secret.byteLength, `${secretBytes} bytes`)
  const key = Buffer.concat([Buffer.from(curves[curve].secret, 'hex'), derive(secret, curve)])
  return createPrivateKey({ key, format: 'der', type: 'pkcs8' })
}

function importPublic(bytes: Uint8Array, curve: Curve): KeyObject {
  const key = Buffer.concat([Buffer.from(curves[curve].public, 'hex'), bytes])
  return createPublicKey({ key, format: 'der', type: 'spki' })
}

function derive(secret: Uint8Array, purpose: string): Uint8Array {
  return new Uint8Array(hkdfSync('sha256', secret, '', `althing member ${purpose}`, keyBytes))
}
