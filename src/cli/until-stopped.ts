/**
 * Resolves at Ctrl-C, SIGTERM or SIGHUP, or when `ended` settles. A second Ctrl-C during cleanup exits at once. Call
 * it before starting anything that needs cleanup: until then, a signal simply kills this process.
 */
export function untilStopped<T>(ended: Promise<T> = new Promise<T>(() => {})): Promise<T | NodeJS.Signals> {
  return new Promise((resolve, reject) => {
    const signals: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGHUP']
    const onSignal = (signal: NodeJS.Signals): void => {
      for (const each of signals) process.off(each, onSignal)
      process.once('SIGINT', () => process.exit(130))
      process.on('SIGTERM', () => {})
      process.on('SIGHUP', () => {})
      resolve(signal)
    }
    for (const each of signals) process.on(each, onSignal)
    ended.then(resolve, reject)
  })
}
