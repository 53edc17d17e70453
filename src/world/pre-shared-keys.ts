// TLS 1.3 with pre-shared keys (RFC 8446, section 4.2.11, mode psk_dhe_ke). Both sides prove that they have the key,
// and a leaked key does not reveal past traffic.
import type tls from 'node:tls'

const pskOnly = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256' } as const

/** Bun and Deno have TLS stacks of their own. */
export const supportsPreSharedKeys = !('bun' in process.versions || 'deno' in process.versions)

export function pskClientOptions(identity: string, psk: Uint8Array): tls.ConnectionOptions {
  return {
    ...pskOnly,
    pskCallback: () => ({ psk, identity }),
    // A server may ignore the key and offer a certificate. An empty list of authorities rejects that.
    ca: [],
    rejectUnauthorized: true,
    checkServerIdentity: () => undefined,
  }
}

/** The server's side of the handshake. It remembers which key each socket used. */
export class PskServer<Key> {
  readonly options: tls.TlsOptions
  readonly #chosen = new WeakMap<tls.TLSSocket, Key>()

  constructor(find: (identity: string) => Key | undefined, bytesOf: (key: Key) => Uint8Array) {
    this.options = {
      ...pskOnly,
      pskCallback: (socket, identity) => {
        const key = find(identity)
        if (key === undefined) return null
        this.#chosen.set(socket, key)
        return bytesOf(key)
      },
    }
  }

  /** After the handshake, returns the socket's key. A resumed session has proved no key, and gives `undefined`. */
  provedBy(socket: tls.TLSSocket): Key | undefined {
    return this.#chosen.get(socket)
  }
}
