/** Test files of a release, and the tests in them that run its manual's programs. */
export interface Selection {
  readonly files: readonly string[]
  /** A part of each test's name. Default: all tests. */
  readonly names?: readonly string[]
}

/** These run in memory or in a folder, and cover most of `docs/examples`. */
export const quickExamples: Selection = { files: ['test/documented-examples.test.ts', 'test/readme.test.ts'] }

/**
 * These start servers or search seeds, and take minutes. `topic-postgres.ts` is only compiled, because its released test
 * calls the removed `topics.topic`.
 */
export const slowExamples: readonly Selection[] = [
  {
    files: [
      'docs/examples/services/services.test.ts',
      'test/conformance/page-examples.test.ts',
      'test/conformance/postgres-guard.test.ts',
      'test/processes/readme-workflow.test.ts',
    ],
  },
  {
    files: [
      'test/conformance/postgres-jobs.test.ts',
      'test/conformance/sql-transactions.test.ts',
      'test/processes/frameworks.test.ts',
      'test/processes/rabbit-bridge.test.ts',
    ],
    names: [
      'documented example',
      'the program on the page',
      'does what its page says',
      'does what the page about it shows',
    ],
  },
]
