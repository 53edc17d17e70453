// The first module of a process or thread that runs tasks.
import { existsSync } from 'node:fs'
import { parentPort } from 'node:worker_threads'
import { createDeferred, type Deferred } from '../../../core/base/deferred.ts'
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
const asked = new Map<number, Deferred<unknown>>()
const startRss = process.memoryUsage.rss()
/** Where each task starts. The module may choose it while it loads. */
let home: string | undefined
let lastId = 0
let current: AbortController | undefined

function send(message: FromExecutor): void {
  if (parentPort === null) process.send?.(message)
  else parentPort.postMessage(message, [])
}

/** The worker may kill this thread once it has the outcome, and a thread's output leaves it only piece by piece. */
async function end(althing: 'done' | 'broken', outcome: TaskOutcome): Promise<void> {
  for (const stream of parentPort === null ? [] : [process.stdout, process.stderr])
    if (stream.writableLength > 0) await new Promise((written) => stream.write('', written))
  send({ althing, outcome })
}

async function run(performer: Performer, call: TaskCall): Promise<void> {
  const own = new AbortController()
  current = own
  const ask =
    (method: keyof TaskServices) =>
    async (...args: unknown[]): Promise<unknown> => {
      // A timer that an earlier task left behind must not write for the present one.
      if (current !== own)
        throw refusal('stale-token', 'this task attempt has ended, so its context can no longer be used')
      const reply = createDeferred<unknown>()
      asked.set(++lastId, reply)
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
  home ??= process.cwd()
  const outcome = await perform(performer, call, services, own.signal)
  current = undefined
  if (parentPort === null && existsSync(home)) process.chdir(home)
  // Cheaper than a new process. The second collection waits until the first has freed its buffers.
  if (parentPort === null && process.memoryUsage.rss() - startRss > call.task.needs.memory / 4)
    for (const _ of [1, 2]) globalThis.gc?.()
  await end('done', outcome)
}

function take(performer: Performer, message: ToExecutor): void {
  if (message.althing === 'run') return void run(performer, message.call)
  if (message.althing === 'abort') return current?.abort(errorFromJson(message.reason))
  const reply = asked.get(message.id)
  asked.delete(message.id)
  if (message.error === undefined) reply?.resolve(message.value)
  else reply?.reject(errorFromJson(message.error))
}

const giveUp = (error: unknown): void => void end('broken', failed(error))
process.on('uncaughtException', giveUp)
process.on('disconnect', () => process.exit(1))
import(moduleUrl).then((loaded: Readonly<Record<string, unknown>>) => {
  // CommonJS has its exports in the default one, which may itself be a function.
  const common = ['object', 'function'].includes(typeof loaded['default'])
    ? (loaded['default'] as object)
    : {}
  const exports = { ...common, ...loaded }
  const performer = { exports, files: inputFiles(folders) }
  const parent: { on(event: 'message', take: (message: ToExecutor) => void): unknown } = parentPort ?? process
  parent.on('message', (message: ToExecutor) => take(performer, message))
  send({ althing: 'ready', names: namesIn(exports) })
}, giveUp)
