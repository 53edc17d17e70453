// Progress indicators for commands, on stderr. A terminal gets a spinner, and a log gets plain lines.
import type { Timers } from '../core/contracts/world.ts'
import yoctoSpinner from 'yocto-spinner'
import { visibleText } from '../core/base/visible-text.ts'
import { textLines } from '../core/base/text-lines.ts'

/** Shows `text` while `work` runs, with the details that it reports. */
export async function withProgress<T>(
  text: string,
  isShown: boolean,
  work: (show: (detail: string) => void) => Promise<T>,
): Promise<T> {
  if (!isShown || !process.stderr.isTTY) {
    if (isShown) process.stderr.write(textLines([`${text} ...`]))
    return work((detail) => {
      if (isShown) process.stderr.write(textLines([`  ${detail}`]))
    })
  }
  const spinner = startSpinner(text)
  try {
    const value = await work((detail) => (spinner.text = visibleText(`${text} (${detail})`)))
    spinner.success(visibleText(text))
    return value
  } catch (error) {
    spinner.error()
    throw error
  }
}

/** Work that ends within this time shows no progress. */
const quietMs = 1_000

/** Like {@link withProgress}, for work that is usually quick: `text` appears only after a second. */
export async function withSlowProgress<T>(
  timers: Timers,
  text: string,
  isShown: boolean,
  work: () => Promise<T>,
): Promise<T> {
  let spinner: ReturnType<typeof yoctoSpinner> | undefined
  const timer = timers.after(quietMs, () => {
    if (!isShown) return
    if (process.stderr.isTTY) spinner = startSpinner(text)
    else process.stderr.write(textLines([`${text} ...`]))
  })
  try {
    return await work()
  } finally {
    timer.cancel()
    spinner?.stop()
  }
}

/** How often a line is written when stderr is not a terminal. */
const logEveryMs = 10_000
const refreshMs = 250

/** For long work: shows the current result of `describe` at intervals. */
export async function withLongProgress<T>(
  timers: Timers,
  isShown: boolean,
  describe: () => string,
  work: () => Promise<T>,
): Promise<T> {
  if (!isShown) return await work()
  const { isTTY } = process.stderr
  let spinner: ReturnType<typeof yoctoSpinner> | undefined
  const show = (): void => {
    if (isTTY) (spinner ??= startSpinner('')).text = visibleText(describe())
    else process.stderr.write(textLines([`${describe()} ...`]))
    timer = timers.after(isTTY ? refreshMs : logEveryMs, show)
  }
  let timer = timers.after(isTTY ? quietMs : logEveryMs, show)
  const end = (): void => {
    timer.cancel()
    spinner?.stop()
    process.off('exit', end)
  }
  // Work that exits at Ctrl-C must not leave the cursor hidden.
  process.on('exit', end)
  try {
    return await work()
  } finally {
    end()
  }
}

/** Shows a number that grows, on a terminal only. `end` may be called more than once. */
export function countingProgress<Value = number>(
  text: string,
  isShown: boolean,
  format: (value: Value) => string,
): { show(value: Value): void; end(): void } {
  if (!isShown || !process.stderr.isTTY) return { show: () => {}, end: () => {} }
  const spinner = startSpinner(text)
  return {
    show: (value) => {
      spinner.text = `${text} ${format(value)}`
    },
    end: () => void spinner.stop(),
  }
}

function startSpinner(text: string): ReturnType<typeof yoctoSpinner> {
  return yoctoSpinner({ text: visibleText(text), stream: process.stderr }).start()
}
