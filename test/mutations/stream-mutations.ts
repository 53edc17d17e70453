import type { Mutation } from './mutation.ts'

const wrongResults = { expected: ['stream-results'], recipe: 'streams' } as const

export const streamMutations: readonly Mutation[] = [
  {
    name: 'stream-commits-without-its-token',
    file: 'blocks/streams/running/instance.ts',
    find: 'writtenAt(keys.owner(id), token), ',
    replace: '',
    source: 'a former owner that wakes up commits what its successor has done too',
    expected: ['stream-results', 'expected-failures', 'nothing-left-behind'],
    recipe: 'streams',
  },
  {
    name: 'stream-follows-its-fastest-sender',
    file: 'blocks/streams/running/progress.ts',
    find: "lowest(all, 'watermarkMs')",
    replace: '...all.map((each) => each.watermarkMs)',
    source: 'a watermark is the minimum over all inputs (Akidau and others, MillWheel)',
    ...wrongResults,
  },
  {
    name: 'stream-forgets-its-source-watermark',
    file: 'blocks/streams/running/source-time.ts',
    find: 'this.watermarkMs = saved.watermarksMs[0] ?? 0',
    replace: 'this.watermarkMs = 0',
    source: 'a watermark that is not in the checkpoint makes other events late after a restart',
    ...wrongResults,
  },
  {
    name: 'stream-removes-runs-before-the-commit',
    file: 'blocks/streams/running/instance.ts',
    find: 'const { frontier } = state',
    replace: 'const { frontier } = state; await committed()',
    source: 'when the commit fails, the last checkpoint names files that are gone',
    expected: ['expected-failures'],
    recipe: 'streams',
  },
  {
    name: 'stream-keeps-merged-runs',
    file: 'blocks/streams/state/run-stack.ts',
    find: 'this.#obsolete.push(...runs)',
    replace: '',
    source: 'incremental checkpoints that never free their files fill the disk',
    expected: ['nothing-left-behind'],
    recipe: 'streams',
  },
  {
    name: 'stream-drops-a-tombstone-above-older-runs',
    file: 'blocks/streams/state/run-stack.ts',
    find: 'const isBottom = runs.at(-1) === this.#runs.at(-1)',
    replace: 'const isBottom = true',
    source: 'deleted state comes back from a run that was not merged',
    ...wrongResults,
  },
  {
    name: 'stream-publishes-outside-its-commit',
    file: 'blocks/streams/running/instance.ts',
    find: 'const revision = await topics.commit({\n      appends: await this.#appendAhead(appends),',
    replace:
      'await topics.commit({ appends, compare: [], then: [] }); const revision = await topics.commit({ appends: [],',
    source: 'results that are committed apart from the offsets come again after a crash',
    ...wrongResults,
  },
  {
    name: 'stream-savepoint-leaves-events-on-the-way',
    file: 'blocks/streams/jobs/savepoints.ts',
    find: 'now === before && isAtRest(view)',
    replace: 'instancesOf(job.stages).every((id) => view.checkpointOf(id) !== undefined)',
    source: 'a snapshot must include the channels, or wait until they are empty (Chandy and Lamport)',
    ...wrongResults,
  },
]
