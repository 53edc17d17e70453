import { fileURLToPath } from 'node:url'
import { Worker } from 'node:worker_threads'
import type { TaskCall, TaskOutcome, TaskServices } from '../workers/machine.ts'
import { failed } from '../workers/perform.ts'
import { formatBytes } from '../../../core/contracts/byte-size.ts'
import { asAlthingError } from '../../../core/contracts/errors.ts'
import {
  type ExecutorStart,
  executorVariable,
  type FromExecutor,
  type ToExecutor,
} from './executor-messages.ts'
import { ProcessGroup } from './process-group.ts'

export interface ExecutorOptions extends ExecutorStart {
  readonly isolation: 'process' | 'thread'
}

const main = new URL('./executor-main.js', import.meta.url)
const mebibyte = 1024 ** 2

/** A child process or thread that has loaded the task module, and runs one task at a time. */
export class Executor {
  readonly memory: number
  /** The child process with its descendants. Undefined if the executor is a thread. */
  readonly group: ProcessGroup | undefined
  readonly #thread: Worker | undefined
  readonly #names = Promise.withResolvers<readonly string[] | undefined>()
  readonly #ended: Promise<unknown>
  #death: TaskOutcome | undefined
  #current: { readonly services: TaskServices; end(outcome: TaskOutcome): void } | undefined

  constructor({ isolation, ...start }: ExecutorOptions, memory: number) {
    this.memory = memory
    const env = { ...process.env, [executorVariable]: JSON.stringify(start) }
    // The heap stays below the memory limit, so that garbage is collected before the task is killed for it.
    const oldMiB = Math.max(16, Math.floor((0.7 * memory) / mebibyte))
    const semiSpaceMiB = Math.max(1, Math.min(16, Math.floor(memory / mebibyte / 32)))
    const message = `the task ran out of heap memory (limit: ${formatBytes(memory)})`
    const outOfMemory: TaskOutcome = { failure: { reason: 'out-of-memory', message } }
    if (isolation === 'thread') {
      // V8's young generation is three times the size of a semi-space, which the flag for a process sets.
      const resourceLimits = { maxOldGenerationSizeMb: oldMiB, maxYoungGenerationSizeMb: 3 * semiSpaceMiB }
      const thread = new Worker(main, { env, resourceLimits, execArgv: loaderFlags() })
      thread.on('message', (sent) => this.#onMessage(sent))
      thread.on('error', (error: NodeJS.ErrnoException) =>
        this.#die(error.code === 'ERR_WORKER_OUT_OF_MEMORY' ? outOfMemory : failed(error)),
      )
      this.#thread = thread
      this.#ended = new Promise<number>((resolve) => thread.once('exit', resolve)).then((code) =>
        this.#die(failed(`the task's thread ended with exit code ${code}`)),
      )
      return
    }
    const args = [
      ...loaderFlags(),
      '--expose-gc',
      `--max-old-space-size=${oldMiB}`,
      `--max-semi-space-size=${semiSpaceMiB}`,
      fileURLToPath(main),
    ]
    const group = new ProcessGroup(process.execPath, args, {
      env,
      stdio: ['ignore', 'inherit', 'pipe', 'ipc'],
      serialization: 'advanced',
    })
    let isHeapFull = false
    group.child.on('message', (sent) => this.#onMessage(sent as FromExecutor))
    group.child.stderr?.on('data', (bytes: Buffer) => {
      isHeapFull ||= bytes.includes('JavaScript heap out of memory')
      process.stderr.write(bytes)
    })
    this.group = group
    this.#ended = group.ended.then((how = 'exited before the task finished') =>
      this.#die(isHeapFull ? outOfMemory : failed(`the task's process ${how}`)),
    )
  }

  get isAlive(): boolean {
    return this.#death === undefined
  }

  /** The names that the task module exports. Rejects if the module cannot be loaded. */
  async names(): Promise<readonly string[]> {
    const names = await this.#names.promise
    if (names !== undefined) return names
    throw new Error(this.#death !== undefined && 'failure' in this.#death ? this.#death.failure.message : '')
  }

  async run(call: TaskCall, services: TaskServices, signal: AbortSignal): Promise<TaskOutcome> {
    await this.#names.promise
    if (this.#death !== undefined) return this.#death
    if (signal.aborted) return failed(signal.reason)
    const abort = (): void => this.#send({ althing: 'abort', reason: asAlthingError(signal.reason).toJSON() })
    signal.addEventListener('abort', abort)
    this.#send({ althing: 'run', call })
    const outcome = await new Promise<TaskOutcome>((end) => {
      this.#current = { services, end }
    })
    this.#current = undefined
    signal.removeEventListener('abort', abort)
    return outcome
  }

  /** Resolves once the process or thread has exited. */
  async kill(): Promise<void> {
    this.#die(failed('the task was killed'))
    await this.#ended
  }

  #die(outcome: TaskOutcome): void {
    this.#death ??= outcome
    this.group?.signal('SIGKILL')
    void this.#thread?.terminate()
    this.#names.resolve(undefined)
    this.#current?.end(this.#death)
  }

  #onMessage(message: FromExecutor | undefined): void {
    if (message?.althing === 'ready') this.#names.resolve(message.names)
    else if (message?.althing === 'done') this.#current?.end(message.outcome)
    else if (message?.althing === 'broken') this.#die(message.outcome)
    else if (message?.althing === 'ask' && this.#current !== undefined) {
      const { id, method, args } = message
      const services = this.#current.services as Required<TaskServices>
      const answer: Promise<unknown> = Reflect.apply(services[method], services, args)
      answer.then(
        (value) => this.#send({ althing: 'reply', id, value }),
        (error: unknown) => this.#send({ althing: 'reply', id, error: asAlthingError(error).toJSON() }),
      )
    }
  }

  #send(message: ToExecutor): void {
    this.#thread?.postMessage(message)
    this.group?.child.send(message)
  }
}

/** The flags of this process that make TypeScript load. Others, such as `--inspect`, must not be passed on. */
function loaderFlags(): string[] {
  const takesValue = /^(-r|--(import|require|loader|experimental-loader|conditions))$/
  const standsAlone = /^--(experimental-(strip|transform)-types|enable-source-maps|no-warnings)$/
  return process.execArgv.filter(
    (flag, i, all) =>
      takesValue.test(flag.split('=')[0] as string) ||
      takesValue.test(all[i - 1] ?? '') ||
      standsAlone.test(flag),
  )
}
