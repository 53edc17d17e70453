// What the browser keeps between visits. A browser that blocks site data throws at any access: then nothing is kept.

export function remembered(name: string): string | null {
  try {
    return localStorage.getItem(`althing.${name}`)
  } catch {
    return null
  }
}

export function remember(name: string, value: string): void {
  try {
    localStorage.setItem(`althing.${name}`, value)
  } catch {
    // The choice holds until the page is closed.
  }
}
