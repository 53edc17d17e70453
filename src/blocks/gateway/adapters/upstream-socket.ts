import { Socket } from 'node:net'

type Written = (error?: Error | null) => void

/**
 * A socket that keeps reading after its peer has refused a write. A server may answer an upload early and close (RFC 9112, 9.5).
 * Node.js would destroy the socket with that answer unread. Here the write stays pending, and the read side reports the end.
 */
export class UpstreamSocket extends Socket {
  /** The peer aborted, so the end of the input does not mean that all of it has arrived. */
  wasReset = false

  override _write(chunk: unknown, encoding: BufferEncoding, written: Written): void {
    super._write(chunk, encoding, this.#unlessRefused(written))
  }

  override _writev(chunks: { chunk: unknown; encoding: BufferEncoding }[], written: Written): void {
    super._writev?.(chunks, this.#unlessRefused(written))
  }

  #unlessRefused(written: Written): Written {
    return (error?: NodeJS.ErrnoException | null) => {
      if (error?.code === 'ECONNRESET') this.wasReset = true
      else if (error?.code !== 'EPIPE') written(error)
    }
  }
}
