import { appendFileSync } from 'node:fs'
import { relative } from 'node:path'
import type { Reporter, SerializedError, TestModule } from 'vitest/node'

export interface Outcome {
  readonly file: string
  readonly name: string
  readonly state: 'passed' | 'failed' | 'skipped'
  readonly error?: string | undefined
}

function report(outcome: Outcome, errors: readonly SerializedError[] = []): void {
  const error = errors
    .map(({ stack, message, diff }) => `${stack ?? message}\n${String(diff ?? '')}`)
    .join('\n')
  appendFileSync('outcomes.jsonl', `${JSON.stringify({ ...outcome, error })}\n`)
}

/** Writes one line for each test. Unlike Vitest's JSON reporter, it includes failed hooks and unhandled errors. */
export default class OutcomeReporter implements Reporter {
  onTestModuleEnd(module: TestModule): void {
    const file = module.relativeModuleId
    for (const test of module.children.allTests()) {
      const { state, errors } = test.result()
      report({ file, name: test.fullName, state: state === 'pending' ? 'failed' : state }, errors)
    }
    const errors = [module, ...module.children.allSuites()].flatMap((suite) => suite.errors())
    if (errors.length > 0) report({ file, name: '(outside any test)', state: 'failed' }, errors)
  }

  onTestRunEnd(_modules: readonly TestModule[], errors: readonly SerializedError[]): void {
    for (const error of errors) {
      const file = relative('.', String(error['VITEST_TEST_PATH'] ?? '.'))
      report({ file, name: '(unhandled error)', state: 'failed' }, [error])
    }
  }
}
