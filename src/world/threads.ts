import type { Worker } from 'node:worker_threads'
import type { Channel, Thread, ThreadEntry, Threads } from '../core/contracts/world.ts'
import type { TlsOptions } from './tls-options.ts'

/** The `workerData` that `thread-main` receives. */
export interface ThreadStart {
  readonly moduleUrl: string
  readonly exportName: string
  readonly dataFolder: string
  readonly tls?: TlsOptions
  readonly data: unknown
}

const extension = import.meta.url.slice(import.meta.url.lastIndexOf('.'))

/** Starts worker threads. Each gets a world of its own, with the same data folder and TLS settings. */
export class NodeThreads implements Threads {
  readonly #dataFolder: string
  readonly #tls: TlsOptions | undefined

  constructor(dataFolder: string, tls?: TlsOptions) {
    this.#dataFolder = dataFolder
    this.#tls = tls
  }

  start<Data>(entry: ThreadEntry<Data>, data: Data): Thread {
    const { moduleUrl, exportName } = entry
    const workerData: ThreadStart = {
      moduleUrl,
      exportName,
      dataFolder: this.#dataFolder,
      tls: this.#tls,
      data,
    }
    const threads = process.getBuiltinModule('node:worker_threads')
    return new NodeThread(
      new threads.Worker(new URL(`./thread-main${extension}`, import.meta.url), { workerData }),
    )
  }
}

/** One end of a thread's channel. It queues messages, in order, until there is a handler. */
export class MessageChannel implements Channel {
  readonly post: (message: unknown) => void
  #handler: ((message: unknown) => void) | undefined
  readonly #waiting: unknown[] = []

  constructor(port: { postMessage(message: unknown): void }) {
    this.post = (message) => port.postMessage(message)
  }

  onMessage(handler: (message: unknown) => void): void {
    this.#handler = handler
    for (const message of this.#waiting.splice(0)) handler(message)
  }

  deliver(message: unknown): void {
    if (this.#handler === undefined) this.#waiting.push(message)
    else this.#handler(message)
  }
}

class NodeThread extends MessageChannel implements Thread {
  readonly #worker: Worker
  #exit: { readonly error?: Error } | undefined
  #stopping = false
  #onExit: ((error?: Error) => void) | undefined

  constructor(worker: Worker) {
    super(worker)
    this.#worker = worker
    worker.on('message', (message: unknown) => this.deliver(message))
    worker.once('error', (error: Error) => this.#exited(error))
    worker.once('exit', (code) =>
      this.#exited(code === 0 ? undefined : new Error(`a worker thread exited with code ${code}`)),
    )
  }

  async stop(): Promise<void> {
    this.#stopping = true
    await this.#worker.terminate()
  }

  onExit(handler: (error?: Error) => void): void {
    this.#onExit = handler
    if (this.#exit !== undefined) queueMicrotask(() => handler(this.#exit?.error))
  }

  #exited(error: Error | undefined): void {
    if (this.#exit !== undefined || this.#stopping) return
    this.#exit = { error }
    this.#onExit?.(error)
  }
}
