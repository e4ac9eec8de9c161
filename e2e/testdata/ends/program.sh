# The plain program of TestEnds. ends_go_test.go explains its arguments.
cause=$1 reaction=$2 prefix=$3 stop=
trap 'stop=INT' INT
trap 'stop=TERM' TERM
echo $$ >"$prefix.pid"
while [ "$cause" != none ] && [ -z "$stop" ]; do sleep 0.05; done
case $reaction in
cause) [ -z "$stop" ] || { trap - "$stop" && kill -s "$stop" $$; } ;;
error) echo disk on fire >&2 && exit 3 ;;
panic) kill -s KILL $$ ;;
exit1) exit 1 ;;
ignore) while [ "$cause" != none ] && [ ! -e "$prefix.signaled" ]; do sleep 0.05; done ;;
unsendable) printf '\377\n' ;;
esac
exit 0
