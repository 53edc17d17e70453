// A binding runs on the application's own copy of its framework, and depends on how that calls tools and saves state.
// On another version it may repeat an effect or skip an approval, and a second copy lacks the application's settings.
import { refusal } from '../../core/contracts/errors.ts'
import { installedVersion } from '../../world/package-version.ts'

/** The long tests run each binding's tests on `oldest`, and on the newest version below `below`. */
export const supportedVersions = {
  ai: { oldest: '7.0.149', below: '8.0.0' },
  '@langchain/langgraph': { oldest: '1.7.10', below: '2.0.0' },
  '@langchain/core': { oldest: '1.3.4', below: '2.0.0' },
  '@openai/agents': { oldest: '0.19.0', below: '0.21.0' },
} as const

export type Framework = keyof typeof supportedVersions

const { compare } = new Intl.Collator('en', { numeric: true })
const accepted = new Set<Framework>()

/** Throws `invalid-argument` unless the binding supports this version. A prerelease counts as its release. */
export function checkVersion(name: Framework, version: string): void {
  const { oldest, below } = supportedVersions[name]
  if (compare(version, oldest) >= 0 && compare(version, below) < 0) return
  throw refusal(
    'invalid-argument',
    `version ${version} of ${name} is not supported. Run: npm install "${name}@>=${oldest} <${below}"`,
  )
}

/** Checks the installed versions, before a binding's first call. */
export function assertSupported(...names: readonly Framework[]): void {
  for (const name of names.filter((each) => !accepted.has(each))) {
    const version = installedVersion(name)
    if (version !== undefined) checkVersion(name, version)
    accepted.add(name)
  }
}

/** Throws `invalid-argument` unless the application's object is of the class that the binding has imported. */
export function assertSameCopy(
  name: Framework,
  given: object,
  type: abstract new (...args: never) => unknown,
): void {
  if (given instanceof type) return
  throw refusal(
    'invalid-argument',
    `the application uses another copy of ${name} than Althing does. Mark ${name} as external in your bundler, install it only once, and load it as you load Althing, with import or with require`,
  )
}
