// Runs a processor file. It starts a sandbox for each job in flight, and reuses those that survive.
import type { ForkOptions } from 'node:child_process'
import { statSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import type { WorkerOptions } from 'node:worker_threads'
import type { Any } from '../any.ts'
import { badOption } from '../errors.ts'
import type { Job } from '../job.ts'
import type { JobJson } from '../job-fields.ts'
import { Calls, jobMethods } from './messages.ts'

export interface SandboxSettings {
  /** Runs a processor file in worker threads instead of child processes. Default false. */
  readonly useWorkerThreads?: boolean
  /** Options passed to `child_process.fork` when the processor is a file. */
  readonly workerForkOptions?: ForkOptions
  /** Options passed to each worker thread when `useWorkerThreads` is set. */
  readonly workerThreadsOptions?: WorkerOptions
}

/** The job that a processor file gets. */
export type SandboxedJob<Data = Any, Result = Any> = JobJson &
  Pick<Job<Data, Result>, (typeof jobMethods)[number] | 'id' | 'name' | 'data' | 'opts'>

export class SandboxPool {
  readonly #url: string
  readonly #settings: SandboxSettings
  readonly #all = new Set<Sandbox>()

  constructor(file: string | URL, settings: SandboxSettings) {
    const tried = typeof file === 'string' ? [file, `${file}.js`].map((path) => pathToFileURL(path)) : [file]
    const found = tried.find((url) => statSync(url, { throwIfNoEntry: false })?.isFile())
    if (found === undefined) throw badOption('processor', file, `File ${String(file)} does not exist`)
    this.#url = found.href
    this.#settings = settings
  }

  readonly process = async (job: Job, token?: string, signal?: AbortSignal): Promise<unknown> => {
    for (const each of this.#all) if (each.hasEnded) this.#all.delete(each)
    const sandbox =
      [...this.#all].find((each) => each.job === undefined) ?? new Sandbox(this.#url, this.#settings)
    this.#all.add(sandbox)
    return await sandbox.run(job, token, signal)
  }

  close(): void {
    for (const sandbox of this.#all) sandbox.end(new Error('the worker is closed'))
  }
}

/** One child process or thread. `job` is the job that it is running, and whose methods it may call. */
class Sandbox {
  job: Job | undefined
  hasEnded = false
  readonly #calls: Calls
  readonly #kill: () => unknown
  readonly #loaded: Promise<unknown>

  constructor(url: string, settings: SandboxSettings) {
    const { events, post, kill } = start(settings)
    this.#kill = kill
    this.#calls = new Calls(post, (method, args) => this.#serve(method, args))
    events.on('message', (envelope) => void this.#calls.receive(envelope))
    events.on('error', (error: Error) => this.end(error))
    events.on('exit', (code: number | null, signal?: string) =>
      this.end(new Error(`Unexpected exit code: ${code} signal: ${signal ?? null}`)),
    )
    this.#loaded = this.#calls.ask('load', url)
    this.#loaded.catch((error: Error) => this.end(error))
  }

  async run(job: Job, token?: string, signal?: AbortSignal): Promise<unknown> {
    const cancel = (): void => void this.#calls.ask('cancel', signal?.reason).catch(() => {})
    this.job = job
    try {
      await this.#loaded
      const result = this.#calls.ask('run', { ...job.asJSONSandbox(), data: job.data as unknown }, token)
      if (signal?.aborted === true) cancel()
      signal?.addEventListener('abort', cancel)
      return (await result) ?? null
    } finally {
      signal?.removeEventListener('abort', cancel)
      this.job = undefined
    }
  }

  end(reason: Error): void {
    this.#calls.failAll(reason)
    if (!this.hasEnded) this.#kill()
    this.hasEnded = true
  }

  #serve(method: string, [subject, ...args]: unknown[]): unknown {
    if (method === 'crashed') return this.end(Object.assign(new Error(), subject))
    // Otherwise `subject` is the job's id. A late call must not change the next job.
    if (this.job === undefined || this.job.id !== subject) return undefined
    if (!jobMethods.some((name) => name === method)) return undefined
    return Reflect.apply(Reflect.get(this.job, method) as () => unknown, this.job, args)
  }
}

function start({ useWorkerThreads, workerForkOptions, workerThreadsOptions }: SandboxSettings): {
  readonly events: NodeJS.EventEmitter
  readonly post: (envelope: object) => void
  readonly kill: () => unknown
} {
  const main = new URL('./sandbox-main.js', import.meta.url)
  if (useWorkerThreads === true) {
    const thread = new (process.getBuiltinModule('node:worker_threads').Worker)(main, workerThreadsOptions)
    const post = (envelope: object) => thread.postMessage(envelope, [])
    return { events: thread, post, kill: () => thread.terminate() }
  }
  const child = process
    .getBuiltinModule('node:child_process')
    .fork(main, [], { stdio: 'pipe', ...workerForkOptions })
  for (const name of ['stdout', 'stderr'] as const)
    child[name]?.on('data', (chunk: Buffer) => process[name].write(chunk))
  const post = (envelope: object) => child.send(envelope, () => {})
  return { events: child, post, kill: () => child.kill('SIGKILL') }
}
