// The error reference, from the comments of `errorCodes`.
import { errorCodes } from '../../../src/core/contracts/errors.ts'
import { paragraphs } from './markup.ts'

export const errorsFile = 'src/core/contracts/errors.ts'

/** Throws if a code lacks its cause or its remedy. */
export function errorReference(source: string): string {
  const entries = source.matchAll(/^ {2}\/\*\*\n((?: {3}\* .*\n)+) {3}\*\/\n {2}'?([\w-]+)'?: \{/gm)
  const comments = new Map([...entries].map(([, text = '', code]) => [code, text.replaceAll(/^ +\* /gm, '')]))
  return paragraphs(
    Object.keys(errorCodes).flatMap((code) => {
      const [cause = '', remedy = ''] = comments.get(code)?.split('\nRemedy: ') ?? []
      if (Math.min(cause.length, remedy.length) < 20)
        throw new Error(`${errorsFile}: the comment of ${code} needs a cause, and a line with "Remedy: "`)
      return [`## \`${code}\``, cause, remedy]
    }),
  )
}
