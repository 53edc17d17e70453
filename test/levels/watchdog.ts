// A timeout cannot end a test that loops without yielding. A thread can: it kills the worker, and vitest fails the file.
// It also bounds the worker's memory. V8 limits only the heap, so leaked buffers or native memory could fill the machine.
import { Worker } from 'node:worker_threads'

const thread = `
const { parentPort, workerData: { limitMs, maxBytes } } = require('node:worker_threads')
let running
let usage
let session
const say = (text) => require('node:fs').writeSync(2, text + '\\n')
const end = (stack) => {
  say(stack)
  process.kill(process.pid, 'SIGKILL')
}
const kill = (reason) => {
  if (session !== undefined) return
  say(running + ' ' + reason)
  setTimeout(() => end('It runs no JavaScript.'), 3000)
  session = new (require('node:inspector').Session)()
  session.connectToMainThread()
  session.on('Debugger.paused', ({ params }) =>
    end(params.callFrames.map((frame) => '  at ' + frame.functionName + ':' + frame.location.lineNumber).join('\\n')),
  )
  session.post('Debugger.enable')
  session.post('Debugger.pause')
}
const timer = setTimeout(() => kill('has blocked the event loop for ' + limitMs + ' ms'), limitMs)
setInterval(() => {
  if (process.memoryUsage.rss() > maxBytes)
    kill('uses over ' + maxBytes + ' bytes of memory; its last report was ' + JSON.stringify(usage))
}, 250)
parentPort.on('message', (report) => {
  running = report.name ?? running
  usage = report.usage
  timer.refresh()
})`

let watchdog: Worker | undefined

/**
 * Kills this process, and blames `name`, when its event loop stands still for `limitMs` or it holds more than `maxBytes`.
 * The first call sets the limits. The default leaves room for a full heap of 4 GiB.
 */
export function watchForHangs(name: string, limitMs: number, maxBytes = 6 * 1024 ** 3): void {
  watchdog ??= start(limitMs, maxBytes)
  watchdog.postMessage({ name, usage: process.memoryUsage() }, [])
}

function start(limitMs: number, maxBytes: number): Worker {
  const worker = new Worker(thread, { eval: true, execArgv: [], workerData: { limitMs, maxBytes } })
  worker.unref()
  setInterval(
    () => worker.postMessage({ usage: process.memoryUsage() }, []),
    Math.min(2_000, limitMs / 20),
  ).unref()
  return worker
}
