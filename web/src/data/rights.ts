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

/** useMay tells whether the caller has all of these rights, as the server says; undefined until it has said so. */
export function useMay(...rights: Right[]): boolean | undefined {
  const what = 'may ' + rights.map((right) => pathWith('', {...right})).join()
  const answers = useLoaded(what, () => Promise.all(rights.map(askRight)), 0)
  return answers.value.value?.every((answer) => answer.allowed)
}

/** useMaySomewhere tells whether the caller has a right for one cluster and playbook at least, of those that it does not name; undefined until that is known. */
export function useMaySomewhere(right: Right, every = 0): boolean | undefined {
  return useLoaded('somewhere ' + pathWith('', {...right}), () => maySomewhere(right), every).value.value
}

export async function maySomewhere(right: Right): Promise<boolean> {
  const {allowed, roles} = await askRight(right) // for all that it does not name
  if (allowed) return true
  const {bindings} = await read<Who & {bindings: Binding[] | null}>('/whoami')
  return (bindings ?? []).some((binding) => roles.includes(binding.role) && fits(binding.playbooks, right.playbook) && fits(binding.clusters, right.cluster))
}

const fits = (patterns: string[], name: string | undefined): boolean => name === undefined || matches(patterns, name)
