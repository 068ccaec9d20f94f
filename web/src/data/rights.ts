import type {Binding, CanAnswer, Who} from '../api/types'
import {pathWith, read} from '../api/client'
import {matches} from '../clusters/selector'
import {useLoaded} from './load'

export interface Right {
  permission: string
  cluster?: string | undefined
  playbook?: string | undefined
}

export function askRight({permission, cluster, playbook}: Right): Promise<CanAnswer> {
  return read<CanAnswer>('/can-i', {permission, cluster, playbook})
}

/** useMay asks the server whether the caller has all of these rights. It returns undefined until the server responds. */
export function useMay(...rights: Right[]): boolean | undefined {
  const what = 'may ' + rights.map((right) => pathWith('', {...right})).join()
  const answers = useLoaded(what, () => Promise.all(rights.map(askRight)), 0)
  return answers.value.value?.every((answer) => answer.allowed)
}

/**
 * useMaySomewhere reports whether the caller has a permission for at least one cluster and playbook.
 * If the right names a cluster or a playbook, only that one counts. The result is undefined until the server responds.
 */
export function useMaySomewhere(right: Right, every = 0): boolean | undefined {
  return useLoaded('somewhere ' + pathWith('', {...right}), () => maySomewhere(right), every).value.value
}

export async function maySomewhere(right: Right): Promise<boolean> {
  const {allowed, roles} = await askRight(right) // to the server, an omitted cluster or playbook means all of them
  if (allowed) return true
  const {bindings} = await read<Who & {bindings: Binding[] | null}>('/whoami')
  return (bindings ?? []).some((binding) => roles.includes(binding.role) && fits(binding.playbooks, right.playbook) && fits(binding.clusters, right.cluster))
}

const fits = (patterns: string[], name: string | undefined): boolean => name === undefined || matches(patterns, name)
