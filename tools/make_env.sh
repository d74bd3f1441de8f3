#!/bin/sh
# `make env`: create or repair a virtual environment, and install sot-tui and its development tools in it.
#
#     [PYTHON=PROGRAM] tools/make_env.sh FOLDER [PIP OPTION...]
#
# This is a shell script because it must explain a Python that is too old or missing.
set -eu

venv=$1
shift

# Prefer the system's Python: it is built with optimisations, and starts a hook in two thirds of the time that
# a version manager's build needs.
candidates="/usr/bin/python3 python3.15 python3"

fail() {
  echo "$1" >&2
  exit 1
}

succeeds() {
  "$@" > /dev/null 2>&1
}

read_version() {
  "$1" -c 'import sys; print("%d.%d" % sys.version_info[:2])' 2> /dev/null
}

is_new_enough() {
  succeeds "$1" -c 'import sys; sys.exit(sys.version_info < (3, 15))'
}

# Print the first of these programs that can create the environment, or fail with the reason why none can.
choose_python() {
  without_venv=""
  too_old=""
  for program in "$@"; do
    if is_new_enough "$program"; then
      if succeeds "$program" -c 'import ensurepip, venv'; then
        echo "$program"
        return
      fi
      without_venv=${without_venv:-$program}
    elif succeeds read_version "$program"; then
      too_old=$program
    fi
  done

  if [ -n "$without_venv" ]; then
    package=python$(read_version "$without_venv")-venv
    fail "$without_venv has no complete venv module; on Debian and Ubuntu, install the package $package."
  fi
  problem="${PYTHON:-python3} could not be run"
  if [ -n "$too_old" ]; then
    problem="$too_old is $(read_version "$too_old")"
  fi
  fail "sot-tui needs Python 3.15 or newer, but $problem; install one, or name it with PYTHON=/path/to/python."
}

# An interrupted attempt leaves an environment without pip, and the scripts of a moved one name its old path.
is_usable() {
  is_new_enough "$venv/bin/python" || return
  pip_description=$("$venv/bin/pip" --version 2> /dev/null) || return
  case $pip_description in
    *" from $(pwd -P)/$venv/"*) ;;
    *) return 1 ;;
  esac
  [ -z "${PYTHON:-}" ] || [ "$("$PYTHON" -VV 2> /dev/null)" = "$("$venv/bin/python" -VV)" ]
}

if ! is_usable; then
  if [ -n "${PYTHON:-}" ]; then
    python=$(choose_python "$PYTHON")
  else
    # shellcheck disable=SC2086  # a list of words
    python=$(choose_python $candidates)
  fi
  # If the environment is active, the chosen program is one of the links that are about to be replaced.
  python=$("$python" -c 'import os, sys; print(os.path.realpath(sys.executable))')
  echo "Creating $venv with $python"
  "$python" -m venv --clear "$venv"
fi

echo "Installing the dependencies in $venv"
# pip refuses to install in a virtual environment if its settings say `user = true`.
export PIP_USER=false PIP_DISABLE_PIP_VERSION_CHECK=true
"$venv/bin/python" -m pip install --quiet --upgrade 'pip>=25.1'
"$venv/bin/python" -m pip install --quiet --editable . --group dev "$@"
