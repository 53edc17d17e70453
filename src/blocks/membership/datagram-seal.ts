import { createHash, hkdfSync } from 'node:crypto'
import { NodeAesGcm } from '../../core/base/aes-gcm.ts'
import { secretsLongEnough } from '../../core/contracts/secret-text.ts'
import type { Random } from '../../core/contracts/world.ts'

/** Turns the gossip messages of a membership group into UDP packets and back. */
export interface DatagramSeal {
  /** How many bytes a packet adds to its message. */
  readonly overheadBytes: number
  seal(message: Uint8Array): Uint8Array
  /** Returns `undefined` if the packet belongs to another group, or was not sealed with this group's secret. */
  open(packet: Uint8Array): Uint8Array | undefined
}

const versionOpen = 1
const versionSealed = 2
const markBytes = 4
const saltBytes = 16
const counterBytes = 8
const tagBytes = 16
const headBytes = 1 + markBytes + saltBytes + counterBytes
const keyBytes = 32
/** Goes into the key derivation, so that other uses of the same secret get different keys. */
const purpose = 'althing membership datagrams 1'
/** How many senders' keys are cached. The oldest is dropped, and derived again when its sender is next heard. */
const maxSenders = 4_096

/** Plain packets that carry a hash of the group's name. Other groups' packets are ignored, but anyone can forge one. */
export class OpenDatagrams implements DatagramSeal {
  readonly overheadBytes = 1 + markBytes
  readonly #mark: Uint8Array

  constructor(group: string) {
    this.#mark = markOf(group)
  }

  seal(message: Uint8Array): Uint8Array {
    return Buffer.concat([[versionOpen], this.#mark, message].map((part) => Uint8Array.from(part)))
  }

  open(packet: Uint8Array): Uint8Array | undefined {
    return packet[0] === versionOpen && isMarked(packet, this.#mark)
      ? packet.subarray(1 + markBytes)
      : undefined
  }
}

/**
 * Packets encrypted and authenticated with AES-256-GCM. Each process derives its own key (HKDF, SHA-256) from the
 * secret, the group's name and a random salt that it sends in every packet. It numbers its packets, so no nonce is
 * used twice with one key.
 *
 * A replayed packet opens again, which is harmless: old claims overrule nothing, and unrequested answers are ignored.
 *
 *     packet   version (1), mark of the group (4), salt (16), number (8), encrypted message, tag (16)
 */
export class SealedDatagrams implements DatagramSeal {
  readonly overheadBytes = headBytes + tagBytes
  readonly #secrets: readonly string[]
  readonly #group: string
  readonly #mark: Uint8Array
  readonly #salt: Uint8Array
  readonly #key: Uint8Array
  readonly #keysBySalt = new Map<string, Uint8Array>()
  #counter = 0n

  /**
   * `secret` holds up to four secrets of at least 16 bytes, one per line. The first seals and all of them open, which
   * allows a rolling change. Throws `invalid-argument`, without showing the secret.
   */
  constructor(secret: string, group: string, random: Random) {
    this.#secrets = secretsLongEnough(secret)
    this.#group = group
    this.#mark = markOf(group)
    this.#salt = random.bytes(saltBytes)
    this.#key = this.#derive(this.#secrets[0] as string, this.#salt)
  }

  seal(message: Uint8Array): Uint8Array {
    const head = Buffer.alloc(headBytes)
    head[0] = versionSealed
    head.set(this.#mark, 1)
    head.set(this.#salt, 1 + markBytes)
    head.writeBigUInt64BE(this.#counter++, headBytes - counterBytes)
    return Buffer.concat([head, new NodeAesGcm().seal(this.#key, nonceOf(head), message, head)])
  }

  open(packet: Uint8Array): Uint8Array | undefined {
    const isWellFormed = packet[0] === versionSealed && packet.byteLength >= headBytes + tagBytes
    if (!isWellFormed || !isMarked(packet, this.#mark)) return undefined
    const salt = packet.subarray(1 + markBytes, 1 + markBytes + saltBytes)
    const saltText = Buffer.from(salt).toString('latin1')
    const cachedKey = this.#keysBySalt.get(saltText)
    if (cachedKey !== undefined) return decrypt(packet, cachedKey)
    for (const secret of this.#secrets) {
      const key = this.#derive(secret, salt)
      const message = decrypt(packet, key)
      if (message === undefined) continue
      this.#remember(saltText, key)
      return message
    }
    return undefined
  }

  #remember(name: string, key: Uint8Array): void {
    this.#keysBySalt.set(name, key)
    const [oldest = ''] = this.#keysBySalt.keys()
    if (this.#keysBySalt.size > maxSenders) this.#keysBySalt.delete(oldest)
  }

  #derive(secret: string, salt: Uint8Array): Uint8Array {
    return new Uint8Array(hkdfSync('sha256', secret, salt, `${purpose}/${this.#group}`, keyBytes))
  }
}

function decrypt(packet: Uint8Array, key: Uint8Array): Uint8Array | undefined {
  const head = packet.subarray(0, headBytes)
  return new NodeAesGcm().open(key, nonceOf(head), packet.subarray(headBytes), head)
}

/** Returns the 12-byte nonce: four zero bytes, then the packet's number. */
function nonceOf(head: Uint8Array): Uint8Array {
  const nonce = new Uint8Array(12)
  nonce.set(head.subarray(headBytes - counterBytes, headBytes), 4)
  return nonce
}

/** Returns the first bytes of the hash of the group's name, which every packet carries. */
function markOf(group: string): Uint8Array {
  return createHash('sha256').update(group).digest().subarray(0, markBytes)
}

function isMarked(packet: Uint8Array, mark: Uint8Array): boolean {
  return mark.every((byte, i) => packet[1 + i] === byte)
}
