export const quickFiles: readonly string[] = []
