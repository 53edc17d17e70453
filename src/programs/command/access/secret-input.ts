import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { readTextFile } from '../../../cli/read-input.ts'

const maxBytes = 64 * 1024
const ctrlC = '\u0003'
const backspace = '\u007f'

/** Reads a file, or stdin for `-`, without trailing line ends. Rejects with `not-found` or `invalid-argument`. */
export async function secretIn(file: string): Promise<string> {
  return (await readTextFile(file, maxBytes)).replace(/[\r\n]+$/, '')
}

// Reads a new password from a file or stdin, or prompts for it twice. It is never an argument, since other users of
// the machine can see those. Rejects with `invalid-argument`.
export async function newPassword(file: string | undefined): Promise<string> {
  if (file !== undefined) return secretIn(file)
  if (!process.stdin.isTTY)
    throw invalidArgument(
      '--password-file',
      undefined,
      'a file, or - for standard input, because there is no terminal to ask on',
    )
  const password = await ask('Password: ')
  if (password === (await ask('Repeat the password: '))) return password
  throw refusal('invalid-argument', 'the two passwords differ')
}

/** Reads one line from the terminal, without echo. */
function ask(prompt: string): Promise<string> {
  const { stdin, stderr } = process
  stderr.write(prompt)
  stdin.setRawMode(true)
  stdin.resume()
  stdin.setEncoding('utf8')
  return new Promise((resolve, reject) => {
    let text = ''
    const end = (): void => {
      stdin.removeListener('data', take)
      stdin.setRawMode(false)
      stdin.pause()
      stderr.write('\n')
    }
    const take = (chunk: string): void => {
      for (const char of chunk) {
        if (char === '\r' || char === '\n') {
          end()
          return resolve(text)
        }
        if (char === ctrlC) {
          end()
          return reject(refusal('aborted', 'the password prompt was cancelled'))
        }
        text = char === backspace ? text.slice(0, -1) : text + char
      }
    }
    stdin.on('data', take)
  })
}
