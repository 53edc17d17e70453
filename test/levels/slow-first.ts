import { BaseSequencer, type TestSpecification } from 'vitest/node'

/** Short files that take long, the slowest of each suite first. */
const slowFiles: readonly string[] = [
  'test/undefined-options.test.ts',
  'test/limits/limits.test.ts',
  'test/compatibility/types.test.ts',
  'src/blocks/actors/homes/homes-under-faults.test.ts',
  'docs/examples/services/services.test.ts',
  'test/simulation/recipes.test.ts',
  'test/simulation/store.test.ts',
  'test/simulation/recipes-kept-seeds.test.ts',
  'test/compatibility/examples.processes.test.ts',
  'test/processes/hosts.test.ts',
  'test/conformance/postgres.test.ts',
  'test/conformance/cluster.test.ts',
  'test/conformance/local.test.ts',
  'test/conformance/nats.test.ts',
  'test/conformance/etcd.test.ts',
  'test/conformance/redis.test.ts',
]

/** In a fresh checkout, vitest orders files by size. A slow file that starts last would leave the other cores idle. */
export class SlowFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const slow = slowFiles.flatMap((file) => files.filter(({ moduleId }) => moduleId.endsWith(`/${file}`)))
    return [...new Set([...slow, ...(await super.sort(files))])]
  }
}
