/** The timers and randomness that the client uses in a browser, or in any other JavaScript runtime. */
export const webSurroundings = {
  timers: {
    after: (delayMs: number, callback: () => void): { cancel(): void } => {
      const timer = setTimeout(callback, delayMs)
      return { cancel: () => clearTimeout(timer) }
    },
  },
  random: { float: (): number => Math.random() },
}

/** Returns the runtime's global `WebSocket` class, if it has one. */
export function webSocketClass(): typeof WebSocket | undefined {
  return globalThis.WebSocket
}
