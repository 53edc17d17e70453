// Small edits to released tests. Unlike an exception, an amendment excuses nothing: the whole test must then pass.
import { version } from '../../../src/core/base/version.ts'

/** `file` is the end of a path. The text is replaced in every release that has it. */
type Amendment = readonly [file: string, released: string, current: string]

/** Text for people, which may change. */
const wording: readonly Amendment[] = [
  ['setting-0.4.test.ts', "/^idle .*'0.6'/", "/^idle .*'0.7'/"],
  ['files/files.test.ts', 'but counts 1 and 3', 'but its quota counters say 1 and 3'],
  ['gateway-server.test.ts', 'no rule fits', 'no rule matches'],
  ['gateway-replies.test.ts', 'the head of the reply is over', 'the response headers exceed'],
  ['gateway-routes.test.ts', 'no rule of the gateway fits', 'no gateway rule matches'],
  ['auth-service.test.ts', 'nobody with the role root could', 'no user with the role root who can'],
  ['otlp-routes.test.ts', '400 not JSON', '400 the OTLP body is not JSON'],
  ['typed-input.test.ts', 'must be without ~', 'must be a path without ~'],
  ['typed-input.test.ts', 'has another sign', 'has an unexpected character'],
  ['.test.ts', "note: 'no result within 500", "note: 'the health check gave no result within 500"],
  ['actor-calls.test.ts', "'cannot join'", "'could not rejoin'"],
  [
    '.test.ts',
    'a bridge cannot deliver, and tries again',
    'a queue bridge could not deliver a message; retrying',
  ],
  ['tls.test.ts', 'what was read before stays', 'the previous ones stay'],
  ['replicated-cache.test.ts', "'cannot tell where it is'", "'could not advertise the address'"],
  [
    'access.test.ts',
    'a connection was refused before its greeting',
    'rejected a connection before its handshake was complete',
  ],
  ['history.test.ts', '1: is not JSON', '1: the input is not JSON'],
  ['history.test.ts', 'is not a JSON object but', 'expected a JSON object, but found'],
  ['history.test.ts', '"", but must be a text', '"", but must be a non-empty string'],
  ['history.test.ts', 'returns without an open call', 'has a result without a preceding call'],
  ['history.test.ts', 'is not that of the call at line 1,', 'does not match the call at line 1, where it is'],
  [
    'end-writes.test.ts',
    'refused the writes of atEnd: the attempt has failed',
    'rejected the writes passed to atEnd(), so this attempt of the job counts as failed',
  ],
  ['support/child.ts', 'AlthingWarning/', '(?<!(DATE_AS_TEXT|NO_EFFECT)\\] )AlthingWarning/'],
  ['simulate.test.ts', 'took another course', 'behaved differently'],
  ['command-line.test.ts', 'of it .* history', 'including .* of history'],
  ['explain-quorum.test.ts', 'go on with 1 copy down', 'continue with 1 replica down'],
]

/** The test needs an input that is refused, and its example of a small bigint works now. */
const raisedLimits: readonly Amendment[] = [
  ['compute-timing.test.ts', '() => 1n]', '() => 2n ** 1024n]'],
  ['sessions/sessions.test.ts', 'count: 1n', 'count: 2n ** 1024n'],
  // A live chunk was limited to 128 KiB.
  ['limits/messaging.test-support.ts', "chunk', { max: 128 * KiB }", "chunk', { max: 2 * MiB }"],
  [
    'live-stream.test.ts',
    "x`)).toThrow('the limit is 131072')",
    "x`.repeat(17))).toThrow('the limit is 2097152')",
  ],
  // An actor's call carried 1 MiB, and a step 2 MiB.
  ['actor-versions.test.ts', "['x'.repeat(2 ** 20)]", "['x'.repeat(2 ** 24)]"],
  [
    'limits/compute.test-support.ts',
    "{ max: MiB }, tooLarge('input')",
    "{ max: 16 * MiB }, tooLarge('input')",
  ],
  ['actors/limits.test.ts', "an input', mebibyte", "an input', 16 * mebibyte"],
  ['limits/compute.test-support.ts', '{ max: 2_048 * KiB }', '{ max: 16 * MiB }'],
  ['limits/compute.test-support.ts', 'at most 2097152', 'at most 16777216'],
  // An actor's call was limited to the keys of one transaction.
  ['actors/limits.test.ts', "'tells of a call', 126", "'tells of a call', 20_000"],
  ['actors.test.ts', 'notes: idsOf(txnOperationsMax)', 'notes: idsOf(20_001)'],
  [
    'actor-versions.test.ts',
    "['126 keys', (self) => self.list('x').push(...idsOf(126))]",
    "['20000 keys', (self) => self.list('x').push(...idsOf(20_000))]",
  ],
  [
    'limits/compute.test-support.ts',
    "{ max: 126 }, tooLarge('126')",
    "{ max: 20_000, isCostly: true }, tooLarge('20000')",
  ],
]

/** The test's setup depends on a private detail. */
const setups: readonly Amendment[] = [
  // Release 0.1 wrote no value there.
  [
    'upgrade/upgrade.test.ts',
    "putJson(at('dispatcher'), '', lease)",
    "{ op: 'put', key: at('dispatcher'), value: new Uint8Array(), lease }",
  ],
  // A producer reads in the background after half a second, which a slow machine counted as writes.
  ['bus/exchange.test.ts', 'writes++', "if (request.then?.some(({ op }) => op !== 'range')) writes++"],
  // A replaced writer may know of it before its next write. Release 0.4 has this correction of the test.
  [
    '.ts',
    "old.output.write('late')\n      await expect(old.output.flush())",
    "await expect((async () => (old.output.write('late'), old.output.flush()))())",
  ],
  // A node logs ten refusals a second, which a fast machine used up before the one that the test looks for.
  ['processes/access.test.ts', 'const asShop =', 'await pause(1_100); const asShop ='],
  // The first failing seed depends on every message of a client. Its second fault is still a crash.
  ['documented-examples/start.ts', '.* POST bank/', '.* crashes/'],
  // The test needs a setting that no release knows.
  ['workflows/settings.test.ts', "'0.7'", "'0.99'"],
  // The counts are reached through a symbol, of which the build has its own.
  [
    'run-search-cases.test-support.ts',
    'althing.workflows[engine]',
    "althing.workflows[Object.getOwnPropertySymbols(althing.workflows).find(({ description }) => description === 'engine')]",
  ],
  // Tests compare the reported version with this constant.
  ['core/base/version.ts', 'version: string = ', `version: string = '${version}' // `],
  // Skips were reached through a private registry.
  ['revision-skips.test.ts', 'revisionSkips.get(from)', 'from.control.skipTo'],
  ['revision-skips.test.ts', 'revisionSkips.get(store)', 'store.control.skipTo'],
  // A module mock does not reach a build.
  [
    'typed-input.test.ts',
    "vi.mock('node:os',",
    "import realOs from 'node:os'; import { syncBuiltinESMExports } from 'node:module'; await (async (mock) => { const os = { ...realOs }; realOs.userInfo = (await mock(() => os)).userInfo; syncBuiltinESMExports() })(",
  ],
]

export function amended(path: string, source: string): string {
  return [...wording, ...raisedLimits, ...setups].reduce(
    (text, [file, released, current]) => (path.endsWith(file) ? text.replaceAll(released, current) : text),
    source,
  )
}
