/**
 * A session's writes must land in order, so each waits for the one before. A run of pipelined writes that are alike can go as one `multi`, and
 * costs one commit. Watchers get the events of a commit in the order of their keys, so a run must ascend.
 */
import { nodeKey } from '../../../coordination/tree/tree-path.ts'
import type { Call, Inbox } from './inbox.ts'
import type { Request, Step } from './records.ts'

const runLengthMax = 24
const runBytesMax = 256 * 1024
const persistentSequential = 2
const ephemeralSequential = 3

/** `first`, and the calls that may share its commit. */
export function takeRun(first: Call, inbox: Inbox, nowMs: number): Call[] {
  const run = [first]
  if (!isPlain(first.request)) return run
  for (let last = first, bytes = first.bytes; run.length < runLengthMax; ) {
    const next = inbox.peek(nowMs)
    if (next === undefined || bytes + next.bytes > runBytesMax || !mayFollow(last.request, next.request))
      break
    inbox.take(nowMs)
    run.push(next)
    bytes += next.bytes
    last = next
  }
  return run
}

function mayFollow(first: Request | undefined, second: Request | undefined): boolean {
  if (!isPlain(first) || !isPlain(second) || first.op !== second.op) return false
  const [a, b] = [first.body.path, second.body.path]
  if (isSequential(first) || isSequential(second))
    return isSequential(first) && isSequential(second) && a === b
  try {
    return nodeKey(a) < nodeKey(b) && depthOf(a) === depthOf(b)
  } catch {
    // It gets its refusal when it runs alone.
    return false
  }
}

type PlainWrite = Extract<Step, { op: 'create' | 'create2' | 'setData' | 'delete' }>

function isPlain(request: Request | undefined): request is PlainWrite {
  const op = request?.op
  return op === 'create' || op === 'create2' || op === 'setData' || op === 'delete'
}

function isSequential({ body }: PlainWrite): boolean {
  return 'flags' in body && (body.flags === persistentSequential || body.flags === ephemeralSequential)
}

function depthOf(path: string): number {
  return path.split('/').length
}
