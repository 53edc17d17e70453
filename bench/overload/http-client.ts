import { connect, type Socket } from 'node:net'
import { type Client, type Role, timeoutMs } from './entry.ts'

/** Servers tell anonymous clients apart by address. The greedy one takes the default, since binding thousands of sockets is slow. */
const localAddresses = { greedy: undefined, modest: '127.0.0.2' } as const

/**
 * HTTP/1.1 with keep-alive and a connection for each call in flight, as Node's agent does it, but cheap enough to outrun a server.
 * It sends no deadline, and closes the connection when it gives up.
 */
export function httpClient(address: string, role: Role, request: (index: number) => string): Client {
  const idle: Connection[] = []
  return {
    call: (index) => {
      let connection = idle.pop()
      while (connection?.isOpen === false) connection = idle.pop()
      return (connection ?? new Connection(address, role, idle)).send(request(index))
    },
  }
}

/** Below the 5 s after which Node's servers close an idle connection. */
const maxIdleMs = 4_000

class Connection {
  readonly #socket: Socket
  readonly #idle: Connection[]
  #received = ''
  #usedAt = 0
  #settle: ((failure?: string) => void) | undefined

  constructor(address: string, role: Role, idle: Connection[]) {
    const { hostname: host, port } = new URL(`http://${address}`)
    this.#idle = idle
    this.#socket = connect({ host, port: Number(port), localAddress: localAddresses[role], noDelay: true })
      .on('data', (chunk: Buffer) => this.#read(chunk))
      .on('error', (error: NodeJS.ErrnoException) => this.#settle?.(error.code ?? 'error'))
      .on('close', () => this.#settle?.('closed'))
  }

  get isOpen(): boolean {
    if (performance.now() - this.#usedAt > maxIdleMs) this.#socket.destroy()
    return this.#socket.writable
  }

  send(request: string): Promise<void> {
    this.#usedAt = performance.now()
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        this.#settle?.('timeout')
        this.#socket.destroy()
      }, timeoutMs)
      this.#settle = (code) => {
        this.#settle = undefined
        clearTimeout(timer)
        if (code === undefined) resolve()
        else reject({ code })
      }
      this.#socket.write(request, 'latin1')
    })
  }

  #read(chunk: Buffer): void {
    this.#received += chunk.toString('latin1')
    const text = this.#received
    const headEnd = text.indexOf('\r\n\r\n')
    if (headEnd < 0) return
    const head = text.slice(0, headEnd)
    const length = /^content-length: *(\d+)/im.exec(head)?.[1]
    if (length === undefined ? !text.endsWith('0\r\n\r\n') : text.length < headEnd + 4 + Number(length))
      return
    this.#received = ''
    if (/^connection: *close/im.test(head)) this.#socket.destroy()
    else this.#idle.push(this)
    this.#settle?.(head[9] === '2' ? undefined : `HTTP ${head.slice(9, 12)}`)
  }
}
