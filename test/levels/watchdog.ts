// A timeout cannot end a test that loops without yielding. A thread can: it kills the worker, and vitest fails the file.
import { Worker } from 'node:worker_threads'

const thread = `
const { parentPort, workerData: limitMs } = require('node:worker_threads')
let running
const timer = setTimeout(() => {
  require('node:fs').writeSync(2, running + ' has blocked the event loop for ' + limitMs + ' ms\\n')
  process.kill(process.pid, 'SIGKILL')
}, limitMs)
parentPort.on('message', (name) => {
  running = name ?? running
  timer.refresh()
})`

let watchdog: Worker | undefined

/** Kills this process, and blames `name`, when its event loop stands still for `limitMs`. The first call sets the limit. */
export function watchForHangs(name: string, limitMs: number): void {
  watchdog ??= start(limitMs)
  watchdog.postMessage(name, [])
}

function start(limitMs: number): Worker {
  const worker = new Worker(thread, { eval: true, execArgv: [], workerData: limitMs })
  worker.unref()
  setInterval(() => worker.postMessage(null, []), limitMs / 20).unref()
  return worker
}
