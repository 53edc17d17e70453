// Selects a release's tests of public behaviour: those that use a public export and construct nothing internal.
import type { Binding, ReleaseTree } from './release-tree.ts'

/** Between them, these run `docs/examples`. */
export const exampleTests = [
  'docs/examples/**/*.test.ts',
  'src/**/s3-endpoint.test.ts',
  'test/{documented-examples,readme}.test.ts',
  'test/conformance/{page-examples,postgres-guard,postgres-jobs,sql-transactions}.test.ts',
  'test/processes/{frameworks,rabbit-bridge}.test.ts',
]

const commandTests = [
  'test/processes/{access,command-line,memory-program,shutdown,store-of-a-project}.test.ts',
]

const candidates = [
  'src/**/*.test.ts',
  'test/{block-conventions,full-store,overload-replies,undefined-options,unknown-options}.test.ts',
  'test/{option-aliases,repairs,slow-work,typed-calls}.test.ts',
  'test/block-conventions/behaviour.test.ts',
  'test/{limits,seams}/*.test.ts',
  'test/conformance/{bullmq,local}.test.ts',
  'test/recipes/{postgres,redis}.test.ts',
]

/** Seed searches take most of a suite's time, and replay differently after any change. The others test no API. */
const ignored = [
  '**/*-faults.test.ts',
  '**/sim/**',
  'src/cli/program.test.ts',
  // Its subject is the release's own source, which reaches a service by a symbol that no build shares.
  '**/definitions-operation.test.ts',
  'src/testing/{conformance,consensus,lab}/**',
  'src/{models,core/model,replication}/**',
  'src/protocols/{chain,in-sync,primary-backup}/**',
  // Some of the proxy's tests name outside hosts, which a broken proxy would contact.
  '**/http-proxy/**',
  '**/{http-proxy,http2,gateway-requests}.test.ts',
]

/** Parts of the names of single tests that give the product an outside host, which a broken check would contact. */
export const outsideHostTests = [
  'an address of another machine is not asked',
  'an address elsewhere is not asked',
  'at once, and says what it may be',
  'without showing the password',
  'what cannot be meant is refused, and programs are',
  'serves libraries that take a fetch',
  'fails the run with advice: an unknown host',
]

const isTestCode = (file: string): boolean => /^(test|src\/testing)\/|test-support|\/sim\//.test(file)
const isUtility = (file: string): boolean => /^src\/(core\/)?(base|contracts)\//.test(file)

/** Internal classes that tests use only as tools, such as a protocol client or an implementation of a public interface. */
const standIns = new Set([
  'Authenticator',
  'BlobFolder',
  'GivenLiveSet',
  'NodeClock',
  'QueueKeys',
  'ZooKeeperClient',
])

const isMachinery = ({ module, name }: Binding): boolean =>
  module.startsWith('src/') &&
  !isUtility(module) &&
  !standIns.has(name) &&
  /^([A-Z]|open|start|create|serve|connect)/.test(name)

/** Tests of internals use errors and worlds too, so these alone do not make a test public. */
const isScaffolding = ({ module }: Binding): boolean => isUtility(module) || /\/world($|\/)/.test(module)

function isPublicTest(tree: ReleaseTree, test: string): boolean {
  const subject = tree.bindingsOf(test).filter(({ module }) => module === test.replace('.test.ts', '.ts'))
  let usesPublic = subject.some((binding) => tree.asPublic(binding))
  if (subject.length > 0 && !usesPublic) return false
  const files = new Set([test])
  for (const file of files)
    for (const binding of tree.bindingsOf(file)) {
      if (tree.asPublic(binding)) usesPublic ||= !isScaffolding(binding) || test.includes('testing/world/')
      else if (isTestCode(binding.module)) files.add(binding.module)
      else if (isMachinery(binding)) return false
    }
  return usesPublic
}

/** Call it before the tree is linked. */
export function publicTests(tree: ReleaseTree): string[] {
  return [
    ...tree.files([...exampleTests, ...commandTests]),
    ...tree.files(candidates, [...ignored, ...exampleTests]).filter((test) => isPublicTest(tree, test)),
  ]
}
