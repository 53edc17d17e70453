// The changelog's steps that the newest release's own examples need. Empty this list after a release.

export const upgradeSteps: readonly {
  readonly file: string
  readonly before: string
  readonly after: string
}[] = [
  // A stream source with `time` needs `maxDelay`.
  {
    file: 'docs/examples/stream-operators.ts',
    before: '{ time: (sale) => sale.at }',
    after: '{ time: (sale) => sale.at, maxDelay: 0 }',
  },
]
