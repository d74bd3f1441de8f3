# Every git hook of a sandboxed task. It refuses a change to any ref but the task's own, and runs the project's hook.
# git_guard.py adds the first lines, which set $git, $own and $branch.
# shellcheck shell=sh disable=SC2154

is_allowed() {
    new_value=$1
    case $2 in
        "$branch") [ -n "$(echo "$new_value" | tr -d 0)" ] ;; # zeros delete it
        refs/bisect/* | refs/rewritten/* | refs/worktree/*) true ;;
        */*) false ;;
        *) true ;; # such as HEAD and ORIG_HEAD, which each worktree has for itself
    esac
}

name=${0##*/}
projects_hook=$(GIT_CONFIG_PARAMETERS='' "$git" rev-parse --git-path "hooks/$name")

if [ "$name $1" = "reference-transaction prepared" ]; then
    updates=$(cat)
    git_folder=$("$git" rev-parse --absolute-git-dir)
    printf '%s\n' "$updates" | while read -r _ value ref; do
        if [ "$git_folder" != "$own" ] || ! is_allowed "$value" "$ref"; then
            echo "A sandboxed task cannot change $ref. It can only move its own branch, ${branch#refs/heads/}." >&2
            exit 1
        fi
    done || exit
    [ -x "$projects_hook" ] || exit 0
    printf '%s\n' "$updates" | "$projects_hook" "$@"
elif [ -x "$projects_hook" ]; then
    exec "$projects_hook" "$@"
fi
