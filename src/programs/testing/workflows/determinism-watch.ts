// Detects a workflow function that uses a clock, randomness, a timer or I/O outside a step. While a workflow test
// runs, the globals below are wrapped to note such a call. They still do their real work. An error instead could be
// caught, or park the run.
import { AsyncLocalStorage } from 'node:async_hooks'
import childProcess from 'node:child_process'
import nodeCrypto from 'node:crypto'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { Socket } from 'node:net'
import timers from 'node:timers'
import timerPromises from 'node:timers/promises'
import { currentTurn } from '../../../blocks/workflows/engine/function-turns.ts'
import { placeOf } from '../../../blocks/workflows/model/run-record.ts'
import { callSites } from '../../../core/base/call-sites.ts'

const advice = {
  clock: 'use workflow.now()',
  random: 'use workflow.random() or workflow.uuid()',
  timer: 'use workflow.sleep()',
  io: 'move it into workflow.step()',
}

/** Callers that are not reported: agent SDKs, whose loop runs between steps, and loggers, tracers and loaders. */
const harmless =
  /^node:internal\/(modules|console)|\/node_modules\/(ai|@ai-sdk|@openai\/agents-core|@opentelemetry|@sentry|pino|sonic-boom|winston|logform|bunyan|consola|debug|@nestjs\/common|vitest|@jest|source-map-support)\//

/** Set in the tasks of a test's workers. Its value collects the mistakes of that test. */
export const mistakesOfTest = new AsyncLocalStorage<Set<string>>()

const undos: (() => void)[] = []
let runningTests = 0
let isReadingStack = false

/** Returns a function that ends the watch. Tests may overlap, and the last to end restores the globals. */
export function watchDeterminism(): () => void {
  if (runningTests++ === 0) install()
  return () => {
    if (--runningTests > 0) return
    for (const undo of undos.splice(0).toReversed()) undo()
    syncBuiltinESMExports()
  }
}

function install(): void {
  const watch = (kind: keyof typeof advice, prefix: string, owner: object, ...keys: string[]): void => {
    for (const key of keys) intercept(owner, key, () => note(`${prefix}${key}()`, kind))
  }
  const functionsOf = (owner: object): string[] => Object.keys(owner).filter((key) => /^[a-z]/.test(key))
  watch('clock', 'Date.', Date, 'now')
  intercept(globalThis, 'Date', (args) => args.length === 0 && note('new Date()', 'clock'))
  watch('clock', 'performance.', performance, 'now')
  watch('clock', 'process.hrtime.', process.hrtime, 'bigint')
  watch('clock', 'process.', process, 'hrtime')
  watch('random', 'Math.', Math, 'random')
  watch('random', 'crypto.', crypto, 'randomUUID', 'getRandomValues')
  watch('random', 'crypto.', nodeCrypto, 'randomUUID', 'randomBytes', 'randomInt', 'randomFillSync')
  for (const owner of [globalThis, timers, timerPromises])
    watch('timer', '', owner, 'setTimeout', 'setInterval')
  watch('io', '', globalThis, 'fetch')
  for (const owner of [fs, fs.promises]) watch('io', 'fs.', owner, ...functionsOf(owner))
  watch('io', 'child_process.', childProcess, ...functionsOf(childProcess))
  watch('io', 'socket.', Socket.prototype, 'connect')
  // The standard output is a socket too, but has no port.
  intercept(
    Socket.prototype,
    'write',
    (_, socket) => (socket as Socket).remotePort && note('socket.write()', 'io'),
  )
  // A real worker survives the error of a helper that is awaited later, so the test runner must not see it.
  intercept(process, 'emit', ([event, error, promise]) => {
    const turn = event === 'unhandledRejection' ? currentTurn() : undefined
    turn?.keep(error, promise as Promise<unknown>)
    return turn && 'handled'
  })
  syncBuiltinESMExports()
}

/** Calls `before` ahead of each call. If it says `handled`, the call returns true instead. */
function intercept(owner: object, key: string, before: (args: unknown[], self?: unknown) => unknown): void {
  const real = Reflect.get(owner, key) as unknown
  const isOwn = Object.hasOwn(owner, key)
  if (typeof real !== 'function') return
  const proxy = new Proxy(real, {
    apply: (_, self, args) =>
      before(args, self) === 'handled' || (Reflect.apply(real, self, args) as unknown),
    construct: (_, args, target) => (before(args), Reflect.construct(real, args, target) as object),
  })
  Reflect.set(owner, key, proxy)
  undos.push(() => {
    // The test may have put a mock in its place.
    if (Reflect.get(owner, key) !== proxy) return
    if (isOwn) Reflect.set(owner, key, real)
    else Reflect.deleteProperty(owner, key)
  })
}

function note(call: string, kind: keyof typeof advice): void {
  const turn = currentTurn()
  const mistakes = mistakesOfTest.getStore()
  if (turn === undefined || mistakes === undefined || isReadingStack) return
  isReadingStack = true
  const place = callerOf(callSites())
  isReadingStack = false
  // A client library often reaches its socket in a later tick, with no caller left on the stack.
  if (place === undefined || (place === '' && kind !== 'io')) return
  mistakes.add(`${placeOf(turn.path).name} calls ${call} outside a step${place}; ${advice[kind]}`)
}

/** Describes the application's innermost frame, if any. Returns `undefined` if Althing or a harmless package called. */
function callerOf(sites: readonly NodeJS.CallSite[]): string | undefined {
  const files = sites.map((site) => (site.getFileName() ?? '').replace('file://', '').replaceAll('\\', '/'))
  const [althingFolder = ''] = /^.*\/dist\//.exec(files[0] ?? '') ?? /^.*\/src\//.exec(files[0] ?? '') ?? []
  const isOwn = (file: string): boolean => file.startsWith(althingFolder) && !file.endsWith('.test.ts')
  // The first frames are `callSites`, `note`, the callback of `intercept` and its trap.
  for (const [i, file] of [...files.entries()].slice(4)) {
    if (isOwn(file) || harmless.test(file)) return undefined
    if (/^(node:|$)|\/node_modules\//.test(file)) continue
    const name = sites[i]?.getFunctionName()
    return `, in ${name ? `${name} of ` : ''}${file}`
  }
  return ''
}
