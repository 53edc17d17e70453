// The entry point of an executor: a child process or thread that loads the task module and runs one task at a time.
import { existsSync } from 'node:fs'
import { parentPort } from 'node:worker_threads'
import type { TaskCall, TaskOutcome, TaskServices } from '../workers/machine.ts'
import { failed, namesIn, perform, type Performer } from '../workers/perform.ts'
import { errorFromJson, refusal } from '../../../core/contracts/errors.ts'
import {
  type ExecutorStart,
  executorVariable,
  type FromExecutor,
  type ToExecutor,
} from './executor-messages.ts'
import { inputFiles } from './input-files.ts'

const { moduleUrl, folders } = JSON.parse(process.env[executorVariable] as string) as ExecutorStart
const pendingReplies = new Map<number, PromiseWithResolvers<unknown>>()
const isProcess = parentPort === null
const startRss = process.memoryUsage.rss()
/** The working directory that is restored after each task. The task module may change it while it loads. */
let startFolder: string | undefined
let lastId = 0
let runningTask: AbortController | undefined

function send(message: FromExecutor): void {
  if (parentPort === null) process.send?.(message)
  else parentPort.postMessage(message, [])
}

/** Flushes a thread's output, then reports the outcome. `broken` means that this executor cannot be used again. */
async function reportOutcome(althing: 'done' | 'broken', outcome: TaskOutcome): Promise<void> {
  for (const stream of isProcess ? [] : [process.stdout, process.stderr])
    if (stream.writableLength > 0) await new Promise((written) => stream.write('', written))
  send({ althing, outcome })
}

/** Runs one task. Its services are stubs, which send each call to the worker and wait for the reply. */
async function run(performer: Performer, call: TaskCall): Promise<void> {
  const controller = new AbortController()
  runningTask = controller
  const ask =
    (method: keyof TaskServices) =>
    async (...args: unknown[]): Promise<unknown> => {
      // A timer that an earlier task left behind must not write on behalf of the current task.
      if (runningTask !== controller)
        throw refusal('stale-token', 'this task attempt has ended, so its context can no longer be used')
      const reply = Promise.withResolvers<unknown>()
      lastId++
      pendingReplies.set(lastId, reply)
      send({ althing: 'ask', id: lastId, method, args })
      return await reply.promise
    }
  const services = {
    setWaiting: ask('setWaiting'),
    save: ask('save'),
    shelve: ask('shelve'),
    fetch: ask('fetch'),
    read: ask('read'),
  } as TaskServices
  startFolder ??= process.cwd()
  const outcome = await perform(performer, call, services, controller.signal)
  runningTask = undefined
  if (isProcess && existsSync(startFolder)) process.chdir(startFolder)
  // Collecting garbage is cheaper than a new process. The second pass waits until the first has freed its buffers.
  const hasGrown = isProcess && process.memoryUsage.rss() - startRss > call.task.needs.memory / 4
  if (hasGrown) for (const _pass of [1, 2]) globalThis.gc?.()
  await reportOutcome('done', outcome)
}

function onMessage(performer: Performer, message: ToExecutor): void {
  if (message.althing === 'run') return void run(performer, message.call)
  if (message.althing === 'abort') return runningTask?.abort(errorFromJson(message.reason))
  const reply = pendingReplies.get(message.id)
  pendingReplies.delete(message.id)
  if (message.error === undefined) reply?.resolve(message.value)
  else reply?.reject(errorFromJson(message.error))
}

const giveUp = (error: unknown): void => void reportOutcome('broken', failed(error))
process.on('uncaughtException', giveUp)
process.on('disconnect', () => process.exit(1))
import(moduleUrl).then((loaded: Readonly<Record<string, unknown>>) => {
  // A CommonJS module keeps its exports on `default`, which may itself be a function.
  const isCommonJs = ['object', 'function'].includes(typeof loaded['default'])
  const exports = { ...(isCommonJs && (loaded['default'] as object)), ...loaded }
  const performer = { exports, files: inputFiles(folders) }
  const parent: { on(event: 'message', onMessage: (message: ToExecutor) => void): unknown } =
    parentPort ?? process
  parent.on('message', (message: ToExecutor) => onMessage(performer, message))
  send({ althing: 'ready', names: namesIn(exports) })
}, giveUp)
