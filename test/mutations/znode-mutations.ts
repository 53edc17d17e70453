import type { Mutation } from './mutation.ts'

const test = 'interop/zookeeper/znodes-faults.test.ts'

export const znodeMutations: readonly Mutation[] = [
  {
    name: 'znode-number-from-a-stale-counter',
    file: 'blocks/tree/tree-transaction.ts',
    find: "else txn.compare.push({ target: 'value', key, op: '=', value: counter.value })",
    replace: '',
    source: 'two endpoints give out the same number',
    test,
  },
  {
    name: 'znode-deleted-over-a-new-child',
    file: 'blocks/tree/tree-transaction.ts',
    find: 'if (isDeleted || draft.isNew || draft.isCounterPinned)',
    replace: 'if (draft.isCounterPinned)',
    source: 'a child that came after the read is left without its parent',
    test: 'blocks/tree/tree.test.ts',
  },
  {
    name: 'znode-set-at-a-stale-version',
    file: 'blocks/tree/tree-transaction.ts',
    find: 'if (draft.isPinned || (isDeleted',
    replace: 'if ((isDeleted',
    source: 'a version that was checked on the own copy only loses an update',
    test,
  },
  {
    name: 'znode-set-under-a-stale-acl',
    file: 'blocks/tree/tree-transaction.ts',
    find: "compare.push(isAsRead(noteKey(path, 'facts'), read.facts))",
    replace: '',
    source: 'an endpoint that is behind lets a caller in whom the ACL has shut out',
    test,
  },
  {
    name: 'znode-refused-by-a-stale-copy',
    file: 'interop/zookeeper/znodes-writer.ts',
    find: 'let isFresh = false',
    replace: 'let isFresh = true',
    source: 'NoNode for a node whose creation was acknowledged at another endpoint',
    test,
  },
  {
    name: 'znode-without-its-session',
    file: 'interop/zookeeper/znodes-steps.ts',
    find: "lease: kind === 'ephemeral' ? caller.session : 0",
    replace: 'lease: 0',
    source: 'a node that outlives its session holds a lock for ever',
    test,
  },
  {
    name: 'znode-numbers-as-planned',
    file: 'interop/zookeeper/znodes-writer.ts',
    find: 'if (shifts.size === 0) return outcomes',
    replace: 'if (shifts.size >= 0) return outcomes',
    source: 'a client is told the number that was planned, and not the one that was drawn',
    test,
  },
  {
    name: 'znode-refusal-without-its-compare',
    file: 'blocks/tree/tree-plan.ts',
    find: 'const { isPinned } = draft',
    replace: 'const { isPinned } = was',
    source: 'a request in a pipeline is refused for a version that the node no longer has',
    test,
  },
]
