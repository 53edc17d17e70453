// The entry point of a sandbox: the process or thread that runs a user's processor file, one job at a time.
import { parentPort } from 'node:worker_threads'
import type { Any } from '../any.ts'
import { Calls, jobMethods, errorFields } from './messages.ts'

let processor: (job: object, token: string, signal: AbortSignal) => unknown
let cancelling = new AbortController()

const methods: Readonly<Record<string, (...args: Any[]) => unknown>> = {
  async load(url: string) {
    // A compiled ES module has its default export one level further down.
    const { default: exported } = (await import(url)) as { default?: { default?: unknown } }
    const found = exported?.default ?? exported
    if (typeof found !== 'function') throw new Error('No function is exported in processor file')
    processor = found as typeof processor
  },
  run(job: Record<string, unknown>, token: string) {
    cancelling = new AbortController()
    for (const method of jobMethods)
      job[method] = (...args: unknown[]) => {
        if (method === 'updateData') job['data'] = args[0]
        if (method === 'updateProgress') job['progress'] = args[0]
        return calls.ask(method, job['id'], ...args)
      }
    return processor(job, token, cancelling.signal)
  },
  cancel: (reason: unknown) => cancelling.abort(reason),
}

const calls = new Calls(
  (envelope) => (parentPort === null ? process.send?.(envelope) : parentPort.postMessage(envelope, [])),
  (method, args) => methods[method]?.(...(args as unknown[])),
)

const channel: { on(event: 'message', hear: (envelope: unknown) => void): unknown } = parentPort ?? process
channel.on('message', (envelope) => void calls.receive(envelope))
process.on('uncaughtException', (error) => void calls.ask('crashed', errorFields(error)))
process.on('disconnect', () => process.exit())
// A signal to the process group must leave the worker time to finish its jobs.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => {})
