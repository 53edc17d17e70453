import type { Readable } from 'node:stream'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import type { TaskCall, TaskOutcome } from '../workers/machine.ts'
import { failed, withinGrace } from '../workers/perform.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { nameOfSegment } from '../../../core/block/names.ts'
import { ProcessGroup } from './process-group.ts'
import type { Warden } from './warden.ts'

const keptChars = 32 * 1024
/** A daemon that has left the group may hold the output open for ever. */
const outputMs = 5_000

/** Runs a program with the task's input as JSON on its standard input. The result is the end of its output. */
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
  const [stdout, stderr] = [tailOf(child.stdout), tailOf(child.stderr)]
  let stdoutChars = 0
  child.stdout?.on('data', (text: string) => (stdoutChars += text.length))
  if (service !== undefined) child.stderr?.on('data', (text: string) => process.stderr.write(text))
  // A program need not read its input.
  child.stdin?.on('error', () => {}).end(call.input)
  signal.addEventListener('abort', () => group.signal('SIGTERM'))
  const closed = new Promise((resolve) => child.once('close', resolve))
  const work = group.ended.then(async (how): Promise<TaskOutcome> => {
    await settledWithin(world, closed, outputMs)
    for (const stream of child.stdio) stream?.destroy()
    const isTruncated = stdoutChars > keptChars || undefined
    if (how === undefined)
      return { result: jsonBytes({ stdout: stdout(), stderr: stderr(), isTruncated }), writes: [] }
    return failed([`${name} ${how}`, stderr().trim().slice(-1_000)].filter(Boolean).join(': '))
  })
  void withinGrace(world, work, signal).then(() => group.signal('SIGKILL'))
  return await warden.watch(group, call, signal, work)
}

function tailOf(stream: Readable | null): () => string {
  let tail = ''
  stream?.setEncoding('utf8').on('data', (text: string) => {
    tail = (tail + text).slice(-keptChars)
  })
  return () => tail
}
