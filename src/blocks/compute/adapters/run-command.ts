import type { Readable } from 'node:stream'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import type { TaskCall, TaskOutcome } from '../workers/machine.ts'
import { failed, withinGrace } from '../workers/perform.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { nameOfSegment } from '../../../core/block/names.ts'
import { ProcessGroup } from './process-group.ts'
import type { Warden } from './warden.ts'

const tailChars = 32 * 1024
const maxResultBytes = 512 * 1024
/** How long to wait for output after the exit. A daemon that has left the group may keep the pipes open forever. */
const outputMs = 5_000

/** Runs a program with the task's input as JSON on stdin. The result is its output, or the tail if that is too big. */
export async function runCommand(
  world: World,
  warden: Warden,
  call: TaskCall,
  signal: AbortSignal,
): Promise<TaskOutcome> {
  const { name, args = [], service } = call.task
  const env = { ...process.env, ALTHING_TASK: nameOfSegment(call.id), ALTHING_TASK_TOKEN: String(call.token) }
  const group = new ProcessGroup(name, args, {
    env,
    stdio: ['pipe', service === undefined ? 'pipe' : 'inherit', 'pipe'],
  })
  const { child } = group
  const stdout = tailOf(child.stdout, maxResultBytes)
  const stderr = tailOf(child.stderr, tailChars)
  if (service !== undefined) child.stderr?.on('data', (text: string) => process.stderr.write(text))
  // A program need not read its input.
  child.stdin?.on('error', () => {}).end(call.input)
  signal.addEventListener('abort', () => group.signal('SIGTERM'))
  const closed = new Promise((resolve) => child.once('close', resolve))
  const work = group.ended.then(async (exitError): Promise<TaskOutcome> => {
    await settledWithin(world, closed, outputMs)
    for (const stream of child.stdio) stream?.destroy()
    if (exitError === undefined) return { result: resultOf(stdout(), stderr()), writes: [] }
    return failed([`${name} ${exitError}`, stderr().trim().slice(-1_000)].filter(Boolean).join(': '))
  })
  void withinGrace(world, work, signal).then(() => group.signal('SIGKILL'))
  return await warden.watch(group, call, signal, work)
}

function resultOf(stdout: string, stderr: string): Uint8Array {
  const whole = jsonBytes({ stdout, stderr })
  if (whole.length <= maxResultBytes) return whole
  return jsonBytes({ stdout: stdout.slice(-tailChars), stderr, isTruncated: true })
}

function tailOf(stream: Readable | null, maxChars: number): () => string {
  let tail = ''
  stream?.setEncoding('utf8').on('data', (text: string) => {
    tail += text
    if (tail.length > 2 * maxChars) tail = tail.slice(-maxChars)
  })
  return () => tail.slice(-maxChars)
}
