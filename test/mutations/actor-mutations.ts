import type { Mutation } from './mutation.ts'

const stage = { file: 'blocks/actors/hosting/stage.ts', recipe: 'actors' } as const
const writer = { file: 'blocks/actors/hosting/writer.ts', recipe: 'actors' } as const

export const actorMutations: readonly Mutation[] = [
  {
    ...writer,
    name: 'actor-answers-before-its-write',
    find: 'if (cell.lastWrite === undefined) return give(answer)',
    replace: 'if (cell.lastWrite === undefined || answer.receipt !== undefined) return give(answer)',
    source: 'a host that dies takes an acknowledged change with it',
    expected: ['acknowledged-writes'],
  },
  {
    ...writer,
    name: 'actor-shows-unstored-state',
    find: 'if (cell.lastWrite === undefined) return give(answer)',
    replace: 'if (cell.lastWrite === undefined || answer.json === undefined) return give(answer)',
    source: 'a read must wait for the writes that it saw',
    expected: ['reads-are-stored'],
  },
  {
    ...stage,
    name: 'actor-runs-past-its-lease',
    find: 'if (!cell.partition.isOpen || !this.#options.lease.isValid) return request.again(false)',
    replace: 'if (!cell.partition.isOpen) return request.again(false)',
    source: 'after a pause, a call may come before the timer that reports the loss',
    expected: ['one-active-copy', 'reads-are-current'],
  },
  {
    ...stage,
    name: 'actor-runs-a-repeat-again',
    find: 'if (request.isRepeat || request.key !== undefined) {',
    replace: 'if (request.key !== undefined) {',
    source: 'a call whose answer was lost has had its effect',
    expected: ['effects-once'],
  },
  {
    name: 'actor-serves-before-it-has-the-receipts',
    file: 'blocks/actors/hosting/tenure.ts',
    find: 'if (partition.early === undefined || (!request.isRepeat && request.key === undefined))',
    replace: 'if (partition.isOpen)',
    source: 'repeats arrive as soon as a new owner is listed',
    expected: ['effects-once'],
    recipe: 'actors',
  },
  {
    ...writer,
    name: 'actor-keeps-a-tell-that-it-carried-out',
    find: 'write.put(request.mailKey as string, undefined)',
    replace: 'write.addReceipts("", 0)',
    source: 'a message must be removed in the transaction of its effect',
    expected: ['effects-once'],
  },
  {
    ...stage,
    name: 'actor-stores-a-method-that-threw',
    find: 'if (!isThrown && (write ??',
    replace: 'if ((write ??',
    source: 'half a method leaves parts that do not fit together',
    expected: ['failed-calls-change-nothing'],
  },
  {
    ...stage,
    name: 'actor-sleeps-before-its-write',
    find: "cell.phase !== 'idle' || cell.lastWrite !== undefined || ",
    replace: "cell.phase !== 'idle' || ",
    source: 'the next wake reads the state from before the write',
    expected: ['no-stale-write', 'reads-are-current'],
  },
  {
    ...stage,
    name: 'actor-runs-two-methods-at-once',
    find: "cell.phase = 'busy'\n    let result",
    replace: 'let result',
    source: 'a method that awaits overwrites what another stored meanwhile',
    expected: ['no-stale-write', 'acknowledged-writes', 'reads-are-stored'],
  },
]
