import type { Operation } from '../history/operation.ts'

/** A call or a return in the linearizability search's list (Lowe 2017, section 3). At equal times, calls come first. */
export interface ListNode {
  /** The index of the operation in its part of the history, in the order of calls. */
  readonly number: number
  /** A call's return. Absent for a return, and for a call of unknown outcome, which may take effect any time later. */
  readonly match: ListNode | undefined
  readonly isCall: boolean
  previous: ListNode | undefined
  next: ListNode | undefined
}

/** Links the operations, which are sorted by call time. Returns a sentinel head, which is never removed. */
export function createCallList(operations: readonly Operation[]): ListNode {
  const timed: { readonly time: number; readonly node: ListNode }[] = []
  operations.forEach((operation, number) => {
    const end = operation.outcome === 'ok' ? createNode(number, false, undefined) : undefined
    timed.push({ time: operation.calledAt, node: createNode(number, true, end) })
    if (end !== undefined) timed.push({ time: operation.returnedAt, node: end })
  })
  timed.sort(
    (a, b) =>
      a.time - b.time || Number(b.node.isCall) - Number(a.node.isCall) || a.node.number - b.node.number,
  )
  const head = createNode(-1, false, undefined)
  let last = head
  for (const { node } of timed) {
    node.previous = last
    last.next = node
    last = node
  }
  return head
}

/** Removes a call and its return from the list, once the search has linearized that operation. */
export function lift(call: ListNode): void {
  unlink(call)
  if (call.match !== undefined) unlink(call.match)
}

/** Undoes the newest {@link lift} that has not been undone. */
export function unlift(call: ListNode): void {
  if (call.match !== undefined) relink(call.match)
  relink(call)
}

function createNode(number: number, isCall: boolean, match: ListNode | undefined): ListNode {
  return { number, isCall, match, previous: undefined, next: undefined }
}

function unlink(node: ListNode): void {
  if (node.previous !== undefined) node.previous.next = node.next
  if (node.next !== undefined) node.next.previous = node.previous
}

function relink(node: ListNode): void {
  if (node.previous !== undefined) node.previous.next = node
  if (node.next !== undefined) node.next.previous = node
}
